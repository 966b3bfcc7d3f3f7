<?php
foreach (['DB_HOST', 'DB_NAME', 'DB_USER', 'DB_PASSWORD'] as $name) {
    define($name, getenv("WORDPRESS_$name"));
}
foreach (['AUTH', 'SECURE_AUTH', 'LOGGED_IN', 'NONCE'] as $name) {
    define("{$name}_KEY", sha1("$name key @RANDOM@"));
    define("{$name}_SALT", sha1("$name salt @RANDOM@"));
}
define('DB_CHARSET', 'utf8mb4');
$table_prefix = 'wp_';
eval(getenv('WORDPRESS_CONFIG_EXTRA') ?: '');
require_once ABSPATH . 'wp-settings.php';
