<?php
// PHP sessions. See ../proxy.test.ts for the protocol. Nothing is echoed, because a session cannot
// be started after output.
declare(strict_types=1);

const USERS = 20;

[, $address, $prefix] = $argv;
ini_set('session.save_handler', 'memcached');
ini_set('session.save_path', $address);

$errors = [];
set_error_handler(function (int $kind, string $message) use (&$errors): bool {
    $errors[] = $message;
    return true;
});

function is_stopped(): bool
{
    [$input, $none] = [[STDIN], null];
    return stream_select($input, $none, $none, 0, 10_000) > 0;
}

$slowestMs = 0;
for ($rounds = 0; !is_stopped(); $rounds++) {
    $began = hrtime(true);
    session_id($prefix . $rounds % USERS);
    session_start();
    $visits = $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
    session_write_close();
    if ($visits !== intdiv($rounds, USERS) + 1) $errors[] = "round $rounds: $visits";
    $slowestMs = max($slowestMs, intdiv(hrtime(true) - $began, 1_000_000));
    if ($rounds === USERS) fwrite(STDOUT, "ready\n");
}
$errors = array_slice($errors, 0, 3);
fwrite(STDOUT, json_encode(compact('rounds', 'errors', 'slowestMs')) . "\n");
