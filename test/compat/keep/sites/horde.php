<?php
// The router of `php -S`: Horde's session handler and cache on one hash table, as Horde_Core sets them up.
error_reporting(E_ALL & ~E_DEPRECATED);
spl_autoload_register(function ($class) {
    if ($file = stream_resolve_include_path(strtr($class, '_', '/') . '.php')) require $file;
});
$memcache = new Horde_Memcache(['hostspec' => ['127.0.0.1'], 'port' => [(int) getenv('MEMCACHED_PORT')]]);
$table = ['hashtable' => new Horde_HashTable_Memcache(['memcache' => $memcache])];
$handler = new Horde_SessionHandler(new Horde_SessionHandler_Storage_Hashtable($table));
session_name('Horde');
session_start();
if ($_SERVER['SCRIPT_NAME'] === '/login') {
    $user = $_SESSION['user'] = $_SERVER['QUERY_STRING'];
    $cache = new Horde_Cache(new Horde_Cache_Storage_Hashtable($table));
    // Horde's applications use readable names and digests.
    foreach (["perm_$user", md5($user)] as $name) $cache->set($name, 'value', 3600);
}
echo $_SESSION['user'] ?? '';
session_write_close();
