<?php
// A worker with $HOLD stops in its job or with its lock, to be killed there. See holder.py.
function hold(): void
{
    if (getenv("HOLD")) {
        file_put_contents(getenv("HOLD"), getmypid() . " " . $_SERVER["REQUEST_TIME_FLOAT"] . "\n");
        sleep(600);
    }
}
