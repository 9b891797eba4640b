<?php
// laravel.php PORT ACTION ARGUMENT: Laravel's own session handler and cache, with its stock prefix.
error_reporting(E_ALL & ~E_DEPRECATED);
require 'Illuminate/autoload.php';
[, $port, $action, $argument] = $argv;
$app = new Illuminate\Foundation\Application(__DIR__);
$store = ['driver' => 'memcached', 'servers' => [['host' => '127.0.0.1', 'port' => (int) $port, 'weight' => 1]]];
$app->instance('config', new Illuminate\Config\Repository([
    'cache' => ['default' => 'memcached', 'prefix' => 'laravel_cache', 'stores' => ['memcached' => $store]],
    'session' => ['driver' => 'memcached', 'lifetime' => 120, 'cookie' => 'laravel_session', 'encrypt' => false],
]));
$app->register(Illuminate\Cache\CacheServiceProvider::class);
$app->register(Illuminate\Session\SessionServiceProvider::class);
[$cache, $session] = [$app['cache'], $app['session']->driver()];
$names = ['popular-posts', sha1('a query'), md5('another query')];

if ($action === 'login') {
    $session->start();
    // PHP compresses a session of this size.
    $session->put(['user' => $argument, 'cart' => str_repeat('item ', $argument === 'bob' ? 1000 : 1)]);
    $session->save();
    echo $session->getId();
} elseif ($action === 'user') {
    $session->setId($argument);
    $session->start();
    echo $session->get('user');
} elseif ($action === 'fill') {
    foreach ($names as $name) $cache->put($name, '<input name="_token">', 3600);
    $cache->tags('posts')->put('latest', 'page', 3600);
} else {
    echo count(array_filter($cache->many($names)));
}
