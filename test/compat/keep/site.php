<?php
// A PHP site with sessions. See crawlers.test.ts for the protocol. Nothing is echoed, because a
// session cannot be started after output.
foreach (parse_ini_string(getenv('SETTINGS')) as $setting => $value) ini_set($setting, $value);
set_error_handler(function (int $kind, string $message) use (&$errors): bool {
    $errors[] = $message;
    return true;
});
while ($line = fgets(STDIN)) {
    [$cookie, $name] = explode(' ', trim($line));
    $errors = $_SESSION = [];
    if ($cookie === '-') $cookie = session_create_id();
    session_id($cookie);
    if (!session_start()) $errors[] = 'no session';
    if ($name !== '-') $_SESSION = ['user' => $name, 'data' => getenv('DATA')];
    $user = $_SESSION['user'] ?? '-';
    session_write_close();
    fwrite(STDOUT, $errors ? 'failed ' . json_encode($errors) . "\n" : "ok $cookie $user\n");
}
