<?php
// PHP sessions in memcached, with the extension's defaults: the binary protocol and a lock per
// session. See failover.mjs for the failover checks.
declare(strict_types=1);

require 'failover.php';

ini_set('session.save_handler', 'memcached');
ini_set('session.save_path', $address);
// A request that dies leaves its session locked for this long (30 s on a web server).
set_time_limit(2);

$warning = null;
set_error_handler(function (int $kind, string $message) use (&$warning): bool {
    $warning = $message;
    return true;
});

/** One visitor request. @return the result of `work`, or null if the session was unavailable. */
function request(string $visitor, callable $work): mixed
{
    global $prefix, $warning;
    $warning = null;
    session_id($prefix . $visitor);
    if (!session_start()) return null;
    $result = $work();
    session_write_close();
    return $warning === null ? $result : null;
}

function value(string $visitor): mixed
{
    return request($visitor, fn() => $_SESSION['value'] ?? false);
}

function put(string $visitor, mixed $value): bool
{
    return request($visitor, function () use ($value) {
        $_SESSION['value'] = $value;
        return true;
    }) ?? false;
}

function count_up(string $visitor): bool
{
    return request($visitor, fn() => ++$_SESSION['value'] > 0) ?? false;
}

is(value('new'), false);
$cart = ['apples' => 3, 'unicode' => 'Grüße, 世界 🌍', 'binary' => implode(array_map('chr', range(0, 255)))];
is(put('a', $cart), true);
is(value('a'), $cart);
is(put('a', str_repeat('x', 900_000)), true);
is(value('a'), str_repeat('x', 900_000));

// Visitors with several requests at a time: each waits for the session's lock.
is(put('busy', 0), true);
$children = [];
for ($child = 0; $child < 3; $child++) {
    $pid = pcntl_fork();
    if ($pid === 0) {
        for ($done = 0; $done < 4; $done += (int) count_up('busy'));
        posix_kill(getmypid(), SIGKILL); // Skips the parent's cleanup handlers.
    }
    $children[] = $pid;
}
foreach ($children as $pid) pcntl_waitpid($pid, $status);
is(value('busy'), 12);

// A login regenerates the session ID and deletes the old session.
$renamed = request('a', function () {
    session_regenerate_id(true);
    return session_id();
});
is(value('a'), false);
session_id($renamed);
is(session_start(), true);
is($_SESSION['value'], str_repeat('x', 900_000));
session_write_close();
is(request('busy', fn() => session_destroy()), true);
is(value('busy'), false);

// Strict mode rejects a session ID that the server does not know.
ini_set('session.use_strict_mode', true);
is(request('unknown', fn() => session_id() === "{$prefix}unknown"), false);
is(put('new', 1), true);
is(value('new'), 1);
ini_set('session.use_strict_mode', false);

ini_set('session.gc_maxlifetime', 1);
is(put('short', 'x'), true);
usleep(1_000_000);
until_gone(function () {
    usleep(1_200_000); // Each read extends the session.
    return value('short') !== false;
});
ini_set('session.gc_maxlifetime', 1440);

failover(put(...), count_up(...), function (array $visitors) {
    return array_combine($visitors, array_map(value(...), $visitors));
});

$client = new Memcached();
$client->setOption(Memcached::OPT_BINARY_PROTOCOL, true);
$client->addServer(strtok($address, ':'), (int) strtok(':'));
is($client->flush(), true);
is(value('counter'), false);
is(put('counter', 'again'), true);
is(value('counter'), 'again');
say('done');
