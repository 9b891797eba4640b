<?php
// Each line of input is one page: a session ID, and its new value or nothing for a logout.
// The reply is the value that the page has found, or "!" and an error.
set_error_handler(function ($_, $text) { $GLOBALS['error'] ??= $text; });
while ($line = fgets(STDIN)) {
    [$id, $new] = explode(' ', rtrim($line, "\n"));
    $error = null;
    $found = '';
    session_id($id);
    if (session_start()) {
        $found = $_SESSION['user'] ?? '';
        $_SESSION['user'] = $new;
        $new ? session_write_close() : session_destroy();
    }
    fwrite(STDOUT, ($error ? '!' . strtr($error, "\r\n", '  ') : $found) . "\n");
}
