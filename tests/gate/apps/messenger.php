<?php
// Symfony Messenger on a Redis stream. usage: php messenger.php send URL FIRST LAST | consume URL NAME
// A consumer prints the number of each message. Before that it waits for one byte of its input, or for the input's end.
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker};

require "Symfony/Component/Messenger/autoload.php";
require_once "Symfony/Component/Messenger/Bridge/Redis/autoload.php";
require __DIR__ . "/holder.php";

class Numbered
{
    public function __construct(public int $number)
    {
    }
}

function handle(Numbered $message): void
{
    hold();
    fread(STDIN, 1);
    echo "$message->number\n";
}

set_exception_handler(function (Throwable $error) {
    fwrite(STDERR, "messenger.php ends: {$error->getMessage()}\n");
    exit(1);
});
$options = ["consumer" => $argv[3], "delete_after_ack" => true, "redeliver_timeout" => 1, "claim_interval" => 100];
$transport = new RedisTransport(Connection::fromDsn("$argv[2]/messages", $options));
if ($argv[1] == "send") {
    foreach (range((int) $argv[3], (int) $argv[4]) as $number) {
        $transport->send(new Envelope(new Numbered($number)));
    }
} else {
    stream_set_read_buffer(STDIN, 0);
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Numbered::class => ["handle"]]))]);
    (new Worker(["redis" => $transport], $bus))->run(["sleep" => 20000]);
}
