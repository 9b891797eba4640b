<?php
// The PHP site. See site.ts for its pages and the protocol. Nothing is echoed, because a session
// cannot be started after output.
foreach (parse_ini_string(getenv('SETTINGS')) as $setting => $value) ini_set($setting, $value);
// Otherwise the cookie headers of all pages would pile up in this process.
ini_set('session.use_cookies', 0);

function connect(): Memcached {
    eval(getenv('CACHE_SETTINGS'));
    return $cache;
}

function start_session(array $options = []): void {
    global $cookie, $isServed;
    if ($cookie === '-') $cookie = session_create_id();
    session_id($cookie);
    $isServed = session_start($options);
}

function user_page(): string {
    start_session();
    return $_SESSION['user'] ?? '-';
}

function login_page(string $name): string {
    global $cookie;
    start_session();
    if (session_regenerate_id(true)) $cookie = session_id();
    $_SESSION = ['user' => $name, 'data' => getenv('DATA')];
    return $name;
}

function logout_page(): string {
    start_session();
    $_SESSION = [];
    session_destroy();
    return '-';
}

function session_page(string $action, string $name): string {
    start_session(['read_and_close' => $action === 'check']);
    if ($action === 'login') $_SESSION['user'] = $name;
    $found = $_SESSION['user'] ?? '-';
    if ($action === 'change' && $found !== '-') $_SESSION['user'] = $name;
    if ($action !== 'check' && ($action === 'logout' || $found === '-')) session_destroy();
    return $found;
}

function home_page(string $name, string $fragment): string {
    start_session();
    if ($name !== '-') $_SESSION = ['user' => $name, 'data' => getenv('DATA')];
    $cache = connect();
    if ($cache->get("fragment:$fragment") === false) $cache->set("fragment:$fragment", 'html');
    return $_SESSION['user'] ?? '-';
}

function visits_page(): int {
    start_session();
    return $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
}

function render_page(string $group): int {
    $cache = connect();
    $misses = 0;
    for ($number = 0; $number < 20; $number++) {
        if ($cache->get("card:$group:$number") !== false) continue;
        $cache->set("card:$group:$number", getenv('DATA'), 600);
        $misses++;
    }
    return $misses;
}

function delete_page(string $group): int {
    $cache = connect();
    return count(array_filter(range(0, 9), fn($number) => $cache->delete("card:$group:$number")));
}

set_error_handler(function (int $kind, string $message) use (&$errors): bool {
    $errors .= "$message; ";
    return true;
});
while ($line = fgets(STDIN)) {
    [$url, $cookie] = explode(' ', trim($line));
    $args = explode('/', $url);
    $page = array_shift($args) . '_page';
    [$isServed, $errors, $_SESSION] = [true, '', []];
    $start = hrtime(true);
    $body = (string) $page(...$args);
    session_write_close();
    $ms = (hrtime(true) - $start) / 1e6;
    fwrite(STDOUT, json_encode(compact('isServed', 'body', 'errors', 'cookie', 'ms')) . "\n");
}
