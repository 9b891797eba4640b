<?php
// A PHP site with sessions and a cached fragment. See frameworks.ts for the protocol. Nothing is
// echoed, because a session cannot be started after output.
foreach (parse_ini_string(getenv('SETTINGS')) as $setting => $value) ini_set($setting, $value);
set_error_handler(function (int $kind, string $message) use (&$errors): bool {
    $errors[] = $message;
    return true;
});
while ($line = fgets(STDIN)) {
    [$cookie, $name, $fragment] = explode(' ', trim($line));
    $errors = $_SESSION = [];
    if ($cookie === '-') $cookie = session_create_id();
    session_id($cookie);
    $status = session_start() ? 'ok' : 'failed';
    if ($name === 'logout') {
        $_SESSION = [];
        session_destroy();
    } else {
        if ($name !== '-') $_SESSION = ['user' => $name, 'data' => getenv('DATA')];
        eval(getenv('CACHE_SETTINGS'));
        if ($cache->get("fragment:$fragment") === false) $cache->set("fragment:$fragment", 'html');
        unset($cache);
    }
    $user = $_SESSION['user'] ?? '-';
    session_write_close();
    fwrite(STDOUT, "$status $cookie $user " . ($errors ? json_encode($errors) : '') . "\n");
}
