<?php
// The worker of test_worker_lives.py. The extension has no recovery.

function handle(AMQPEnvelope $m, AMQPQueue $queue): void
{
    echo $m->getBody(), "\n";
    $act = trim(fgets(STDIN));
    $tag = $m->getDeliveryTag();
    $exchange = new AMQPExchange($queue->getChannel());
    if ($act === 'ack') {
        $queue->ack($tag);
    } elseif ($act === 'nack') {
        $queue->nack($tag, AMQP_REQUEUE);
    } elseif ($act === 'reject') {
        $queue->reject($tag);
    } elseif ($act === 'reply') {
        $exchange->publish($m->getBody() . '+', $m->getReplyTo());
        $queue->ack($tag);
    } else {
        $exchange->setName($act);
        $headers = ['bellhop-ack' => $tag] + $m->getHeaders();
        $exchange->publish($m->getBody() . '+', '', AMQP_NOPARAM, ['headers' => $headers]);
    }
}

[$host, $port] = explode(':', $argv[1]);
while (true) {
    try {
        $connection = new AMQPConnection(['host' => $host, 'port' => $port, 'login' => 'guest', 'password' => 'guest']);
        $connection->connect();
        $channel = new AMQPChannel($connection);
        $channel->setPrefetchCount(10);
        foreach (array_slice($argv, 2) as $name) {
            $queue = new AMQPQueue($channel);
            $queue->setName($name);
            $queue->consume();
        }
        $queue->consume('handle', AMQP_JUST_CONSUME);
    } catch (AMQPException $lost) {
        fwrite(STDERR, $lost->getMessage() . "\n");
        usleep(100000);
    }
}
