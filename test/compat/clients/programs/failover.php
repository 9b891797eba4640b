<?php
// The failover phase of the PHP programs; see failover.mjs. Nothing is echoed, because a session
// cannot be started after output.
declare(strict_types=1);

const RECOVERED = 20;
const RECOVERY_S = 30;
const PAUSE_US = 10_000;
const WAITING_PAUSE_US = 50_000;
const KEYS_A_READ = 50;

[, $address, $prefix] = $argv;

// Standard input is a socket, so PHP would stop waiting for the other programs after a minute.
stream_set_timeout(STDIN, -1);

function is(mixed $got, mixed $want): void
{
    if ($got !== $want) {
        $line = debug_backtrace()[0]['line'];
        $shown = substr(var_export($got, true), 0, 200);
        fail("line $line: $shown instead of " . substr(var_export($want, true), 0, 200));
    }
}

function fail(string $what): never
{
    fwrite(STDERR, "$what\n");
    exit(1);
}

function say(string $line): void
{
    fwrite(STDOUT, "$line\n");
}

function heard(string $line): void
{
    is(trim((string) fgets(STDIN)), $line);
}

/** Polls until the item is gone: expiry takes a second, and log time may lag by another. */
function until_gone(callable $is_there): void
{
    for ($tries = 0; $is_there(); $tries++) {
        if ($tries === 300) fail('an item with an expiry of a second is still there');
        usleep(50_000);
    }
}

/** `set` and `increment` return whether they succeeded; `read` returns the values in order. */
function failover(callable $set, callable $increment, callable $read): void
{
    $stored = [];
    $failedSets = $increments = $failedIncrements = $inARow = 0;
    $settledAt = null;
    is($set('counter', 0), true);
    for ($n = 0; $settledAt === null || $inARow < RECOVERED; $n++) {
        $isSet = $set("n$n", "value $n");
        $isSet ? $stored["n$n"] = "value $n" : $failedSets++;
        $isIncremented = $increment('counter');
        $isIncremented ? $increments++ : $failedIncrements++;
        $inARow = $isSet && $isIncremented ? $inARow + 1 : 0;
        if ($n === RECOVERED) {
            say('ready');
            heard('write');
            say('writing');
        }
        usleep($settledAt === null && $n > RECOVERED ? WAITING_PAUSE_US : PAUSE_US);
        $input = [STDIN];
        $none = null;
        if ($settledAt !== null) {
            if (microtime(true) - $settledAt > RECOVERY_S) fail('the library did not recover');
        } elseif (stream_select($input, $none, $none, 0) > 0) {
            heard('settled');
            $settledAt = microtime(true);
            $inARow = 0;
        }
    }
    foreach (array_chunk($stored, KEYS_A_READ, true) as $part) {
        is($read(array_keys($part)), $part);
    }
    $count = $read(['counter'])['counter'];
    if ($count < $increments || $count > $increments + $failedIncrements) fail("counter $count");
    $acknowledged = count($stored) + $increments;
    say("kept $acknowledged, " . ($failedSets + $failedIncrements) . ' failed');
    heard('flush');
}
