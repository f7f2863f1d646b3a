<?php

// php recipes.php RECIPE DRIVER: runs a recipe as the README prints it, in a new database on a server of clients/test.

declare(strict_types=1);

use Illuminate\Database\Capsule\Manager;
use Illuminate\Support\Facades\DB;

require 'Illuminate/Database/autoload.php';

[, $recipe, $driver] = $argv;
$name = 'php_' . bin2hex(random_bytes(8));
$socket = getenv('QUEUEBOX_TEST_MYSQL_SOCKET');
if ($driver === 'pgsql') {
    (new PDO('pgsql:'))->exec("CREATE DATABASE $name TEMPLATE template0");
} elseif ($driver === 'mysql') {
    (new PDO("mysql:unix_socket=$socket", 'root'))->exec("CREATE DATABASE $name");
}
$laravel = new Manager();
$laravel->addConnection(['driver' => $driver] + match ($driver) {
    'pgsql' => ['database' => $name],
    'mysql' => ['database' => $name, 'unix_socket' => $socket, 'username' => 'root'],
    'sqlite' => ['database' => ':memory:'],
});
DB::swap($laravel->getDatabaseManager());
$pdo = DB::getPdo();
$pdo->exec(file_get_contents(__DIR__ . '/../sql/testing/' . str_replace('pgsql', 'postgresql', $driver) . '.sql'));
$pdo->exec("CREATE TABLE orders (id INT, status TEXT); INSERT INTO orders VALUES (7, 'new'), (8, 'new')");

preg_match("~// $recipe.php\n(.*?)```~s", file_get_contents(__DIR__ . '/README.md'), $block);
eval($driver === 'mysql' ? str_replace('"key"', '`key`', $block[1]) : $block[1]);
$first = $recipe === 'pdo' ? [$pdo] : [];

placeOrder(...[...$first, 7, '19.90']);
$message = DB::table('outbox')->sole();
$found = [$message->topic, $message->key, json_decode($message->payload, true)];
$pdo->exec('DROP TABLE outbox');
try {
    placeOrder(...[...$first, 8, '1.00']);
} catch (PDOException) {
    $found[] = DB::table('orders')->orderBy('id')->pluck('status')->all();
}
if ($found !== ['order.placed', 'order-7', ['order' => 7, 'total' => '19.90'], ['placed', 'new']]) {
    throw new RuntimeException("$recipe, $driver: " . json_encode($found));
}
echo "ok an order is placed with its message, or not at all ($recipe, $driver)\n";
