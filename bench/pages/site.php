<?php
// A PHP site that times its pages. See sites.ts for the protocol. Nothing is echoed, because a
// session cannot be started after output.
foreach (parse_ini_string(getenv('SETTINGS')) as $setting => $value) ini_set($setting, $value);
// Otherwise the cookie headers of all pages would pile up in this process.
ini_set('session.use_cookies', 0);

function connect(): Memcached {
    eval(getenv('CACHE_SETTINGS'));
    return $cache;
}

function render(string $group): int {
    $cache = connect();
    $misses = 0;
    for ($number = 0; $number < 20; $number++) {
        if ($cache->get("card:$group:$number") !== false) continue;
        $cache->set("card:$group:$number", getenv('DATA'), 600);
        $misses++;
    }
    return $misses;
}

function delete(string $group): int {
    $cache = connect();
    return count(array_filter(range(0, 9), fn($number) => $cache->delete("card:$group:$number")));
}

function login(): string {
    session_id(session_create_id());
    session_start();
    session_regenerate_id(true);
    $_SESSION = ['user' => 'alice', 'data' => getenv('DATA')];
    return $_SESSION['user'];
}

function visit(): string {
    session_start();
    return $_SESSION['user'] ?? '-';
}

while ($line = fgets(STDIN)) {
    [$action, $group] = explode(' ', trim($line));
    $_SESSION = [];
    $start = hrtime(true);
    $result = $action($group);
    session_write_close();
    $milliseconds = (hrtime(true) - $start) / 1e6;
    fwrite(STDOUT, "$milliseconds $result\n");
}
