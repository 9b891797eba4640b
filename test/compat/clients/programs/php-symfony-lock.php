<?php
// Symfony's memcached locks with the DSN defaults. In the failover phase (see failover.mjs), a set
// acquires and keeps a lock, and an increment is one turn under a shared lock.
declare(strict_types=1);

use Symfony\Component\Lock\Exception\ExceptionInterface;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\StoreFactory;

require 'failover.php';
require 'Symfony/Component/Cache/autoload.php';
require 'Symfony/Component/Lock/autoload.php';

$locks = new LockFactory(StoreFactory::createStore("memcached://$address"));
// A second client, with its own connection.
$others = new LockFactory(StoreFactory::createStore("memcached://$address"));

$lock = $locks->createLock("{$prefix}a");
$other = $others->createLock("{$prefix}a");
is($lock->acquire(), true);
is($lock->acquire(), true);
is($lock->isAcquired(), true);
is($other->acquire(), false);
is($other->isAcquired(), false);
$other->release(); // Not the owner, so this has no effect.
$lock->refresh(100);
is($lock->isAcquired(), true);
$lock->release();
is($lock->isAcquired(), false);
is($other->acquire(true), true);
is($lock->acquire(), false);
$other->release();

$short = $locks->createLock("{$prefix}short", 1);
is($short->acquire(), true);
until_gone(fn() => !$others->createLock("{$prefix}short")->acquire());
is($short->isAcquired(), false);

$held = [];
$turns = $spoilt = 0;
failover(
    function (string $name) use (&$held): bool {
        global $locks, $prefix;
        $lock = $locks->createLock($prefix . $name, 300, false);
        try {
            if (!$lock->acquire()) return false;
        } catch (ExceptionInterface) {
            return false;
        }
        $held[$name] = $lock;
        return true;
    },
    function () use (&$turns, &$spoilt): bool {
        global $locks, $others, $prefix;
        // A failed release leaves the lock held, so later turns use another lock.
        $name = "{$prefix}turn$spoilt";
        $lock = $locks->createLock($name, 300, false);
        try {
            if (!$lock->acquire()) {
                $spoilt++;
                return false;
            }
            $isAlone = !$others->createLock($name)->acquire();
            $lock->refresh();
            $lock->release();
        } catch (ExceptionInterface) {
            $spoilt++;
            return false;
        }
        if (!$isAlone) fail('two clients hold the same lock');
        $turns++;
        return true;
    },
    function (array $names) use (&$held, &$turns): array {
        global $others, $prefix;
        $found = [];
        foreach ($names as $name) {
            $isHeld = $held[$name]->isAcquired() && !$others->createLock($prefix . $name)->acquire();
            if ($isHeld) $found[$name] = $name === 'counter' ? $turns : 'value ' . substr($name, 1);
        }
        return $found;
    },
);

foreach ($held as $lock) $lock->release();
is($others->createLock("{$prefix}counter")->acquire(), true);
say('done');
