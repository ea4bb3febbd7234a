<?php
// One request of a PHP session. Without the session's lock, concurrent requests would lose counts.
require __DIR__ . "/holder.php";
session_id("visitor");
session_start();
$count = $_SESSION["count"] ?? 0;
usleep(20000);
$_SESSION["count"] = $count + 1;
hold();
session_write_close();
echo $count + 1;
