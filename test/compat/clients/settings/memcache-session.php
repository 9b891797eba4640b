<?php
// memcache-session.php SAVE_PATH: writes one session with PHP's extension memcache.
session_start(['save_handler' => 'memcache', 'save_path' => $argv[1]]);
$_SESSION['user'] = 'alice';
session_write_close();
