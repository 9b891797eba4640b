<?php
// Serves PHP sessions. Reads `servers action id value`, and prints the session's value or -.
$settings = ['session.save_handler' => 'memcached', 'memcached.sess_persistent' => 1,
  'memcached.sess_connect_timeout' => 6000, 'session.use_cookies' => 0, 'session.cache_limiter' => ''];
foreach ($settings as $name => $value) ini_set($name, $value);
while ($line = fgets(STDIN)) {
  [$servers, $action, $id, $value] = explode(' ', trim($line));
  session_save_path($servers);
  session_id($id);
  session_start(['read_and_close' => $action == 'check']);
  if ($action == 'login') $_SESSION['user'] = $value;
  $found = $_SESSION['user'] ?? '-';
  if ($action == 'change' && $found != '-') $_SESSION['user'] = $value;
  if ($action != 'check' && ($action == 'logout' || $found == '-')) session_destroy();
  else session_write_close();
  fwrite(STDOUT, "$found\n");
}
