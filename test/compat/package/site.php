<?php
// Logs a user in or out, and prints who is logged in. Any warning fails the page.
set_error_handler(function ($level, $message) {
  http_response_code(500);
  exit($message);
});
session_start();
if (isset($_GET['login'])) $_SESSION['user'] = $_GET['login'];
$user = isset($_GET['logout']) ? '' : ($_SESSION['user'] ?? '');
if ($user === '') session_destroy();
else session_write_close();
header('Content-Length: ' . strlen($user));
echo $user;
