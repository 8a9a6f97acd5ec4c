<?php
// The worker of test_worker_lives.py. php-amqplib has no recovery.

require 'PhpAmqpLib/autoload.php';
require __DIR__ . '/UnixConnection.php';

use PhpAmqpLib\Message\AMQPMessage;

function handle(AMQPMessage $m): void
{
    echo $m->getBody(), "\n";
    $act = trim(fgets(STDIN));
    $result = new AMQPMessage($m->getBody() . '+');
    if ($act === 'ack') {
        $m->ack();
    } elseif ($act === 'nack') {
        $m->nack(true);
    } elseif ($act === 'reject') {
        $m->reject(false);
    } elseif ($act === 'reply') {
        $m->getChannel()->basic_publish($result, '', $m->get('reply_to'));
        $m->ack();
    } else {
        $headers = $m->get('application_headers');
        $headers->set('bellhop-ack', $m->getDeliveryTag());
        $result->set('application_headers', $headers);
        $m->getChannel()->basic_publish($result, $act);
    }
}

while (true) {
    try {
        $channel = (new UnixConnection($argv[1], 'guest', 'guest', timeout: 60))->channel();
        $channel->basic_qos(0, 10, false);
        foreach (array_slice($argv, 2) as $queue) {
            $channel->basic_consume($queue, callback: 'handle');
        }
        $channel->consume();
    } catch (Exception $lost) {
        fwrite(STDERR, $lost->getMessage() . "\n");
        usleep(100000);
    }
}
