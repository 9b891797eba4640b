<?php
// PHP sessions. See maintenance.test.ts for the protocol. It writes to STDOUT, because after `echo`
// no session can be started.

const USERS = 10;

/** Returns the user's number of visits, or null after an error. */
function visit(int $user): ?int
{
    session_id("user$user");
    if (!session_start()) return null;
    $visits = $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
    error_clear_last();
    session_write_close();
    return error_get_last() === null ? $visits : null;
}

ini_set('display_errors', 'stderr');
for ($user = 0; $user < USERS; $user++) visit($user);
fwrite(STDOUT, "ready\n");
$visits = $logouts = $errors = $longest = 0;
for (;;) {
    $began = hrtime(true);
    $count = visit($visits++ % USERS);
    if ($count === null) $errors++;
    if ($count === 1) $logouts++;
    $longest = max($longest, intdiv(hrtime(true) - $began, 1_000_000));
    [$readable, $none] = [[STDIN], null];
    if (!stream_select($readable, $none, $none, 0, 20_000)) continue;
    fwrite(STDOUT, trim(fgets(STDIN)) . ": $visits $logouts $errors $longest\n");
    $visits = $logouts = $errors = $longest = 0;
}
