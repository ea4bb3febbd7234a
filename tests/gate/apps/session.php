<?php
// One request of a PHP session. Without the session's lock, concurrent requests would lose counts.
session_id("visitor");
session_start();
$count = $_SESSION["count"] ?? 0;
usleep(20000);
$_SESSION["count"] = $count + 1;
session_write_close();
echo $count + 1;
