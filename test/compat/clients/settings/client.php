<?php
// The PHP clients of settings.test.ts, which describes the protocol. Nothing is echoed, because a
// session cannot be started after output.
[, $software, $port, $settings] = $argv;

function laravel(int $port, string $settings): Closure {
    require 'Illuminate/autoload.php';
    $servers = [['host' => '127.0.0.1', 'port' => $port, 'weight' => 1]];
    ['options' => $options] = eval("return [{$settings}];");
    $client = (new Illuminate\Cache\MemcachedConnector())->connect($servers, null, $options);
    $store = new Illuminate\Cache\MemcachedStore($client);
    $store->put('user', 'alice', 600);
    return fn() => $store->get('user');
}

function symfony(int $port, string $settings): Closure {
    require 'Symfony/Component/Cache/autoload.php';
    require 'Symfony/Component/HttpFoundation/autoload.php';
    $dsn = str_replace('11211', $port, explode("'", $settings)[1]);
    $handler = Symfony\Component\HttpFoundation\Session\Storage\Handler\SessionHandlerFactory::createHandler($dsn);
    $handler->open('', 'session');
    $handler->write('user', 'alice');
    return fn() => $handler->read('user');
}

function own_code(int $port, string $settings): Closure {
    eval(str_replace('11211', $port, $settings));
    $cache->set('user', 'alice');
    return fn() => $cache->get('user');
}

$read = ['Laravel' => 'laravel', 'Symfony' => 'symfony', 'PHP' => 'own_code'][$software]($port, $settings);
fwrite(STDOUT, "ready\n");
while ($line = fgets(STDIN)) fwrite(STDOUT, trim($line) . ($read() === 'alice' ? " hit\n" : " failed\n"));
