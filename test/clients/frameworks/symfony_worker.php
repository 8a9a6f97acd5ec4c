<?php
// A Symfony Messenger worker with retries and a failure transport, wired as FrameworkBundle does it.
// Arguments as in bank.py. Without any, it prints the message for the order on its standard input.

require_once 'Psr/Container/autoload.php';
require_once 'Symfony/Component/EventDispatcher/autoload.php';
require_once 'Symfony/Component/Messenger/autoload.php';
require_once 'Symfony/Component/Messenger/Bridge/Amqp/autoload.php';

use Psr\Container\ContainerInterface;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\{Envelope, Event, EventListener, MessageBus, Middleware, Worker};
use Symfony\Component\Messenger\Bridge\Amqp\Transport\{AmqpTransport, Connection};
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Transport\Serialization\PhpSerializer;

class Order
{
    public function __construct(public string $name, public array $acts, public string $note = '') {}
}

class Only implements ContainerInterface
{
    public function __construct(private object $service) {}
    public function get(string $id): object { return $this->service; }
    public function has(string $id): bool { return true; }
}

if ($argc == 1) {
    $order = new Order(...json_decode(stream_get_contents(STDIN), true));
    exit((new PhpSerializer())->encode(new Envelope($order))['body']);
}

[, $url, $queue, $ledger] = $argv;
$transport = new AmqpTransport(Connection::fromDsn("$url/$queue"));
$failures = new AmqpTransport(Connection::fromDsn("$url/$queue.failures"));

$charge = function (Order $order) use ($ledger, $transport) {
    $tries = count(preg_grep("/^$order->name /", file($ledger)));
    $act = $order->acts[min($tries, count($order->acts) - 1)];
    file_put_contents($ledger, "$order->name $act\n", FILE_APPEND);
    match ($act) {
        'die' => posix_kill(getmypid(), SIGKILL),
        'fail' => throw new RuntimeException('the bank is away'),
        'spawn' => $transport->send(new Envelope(new Order('fee', ['charge']))),
        'charge' => null,
    };
};
$bus = new MessageBus([
    new Middleware\RejectRedeliveredMessageMiddleware(),
    new Middleware\HandleMessageMiddleware(new HandlersLocator([Order::class => [$charge]])),
]);

$events = new EventDispatcher();
$strategy = new MultiplierRetryStrategy(2, in_array('--no-delay', $argv) ? 0 : 100, 2);
$events->addSubscriber(new EventListener\SendFailedMessageForRetryListener(new Only($transport), new Only($strategy)));
$events->addSubscriber(new EventListener\SendFailedMessageToFailureTransportListener(new Only($failures)));
// It polls, so the broker shows no consumer.
$events->addListener(Event\WorkerRunningEvent::class, fn () => print('.'));
(new Worker(['async' => $transport], $bus, $events))->run(['sleep' => 100000]);
