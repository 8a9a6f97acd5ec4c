<?php
// How Laravel's RabbitMQ driver treats an exception: it releases the job, at once or after a backoff, as a new
// message with the same body. Arguments: a URL and the queue.

require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;
use PhpAmqpLib\Wire\AMQPTable;

[, $url, $queue] = $argv;
$at = parse_url($url);
$connection = new AMQPStreamConnection($at['host'], $at['port'], $at['user'], $at['pass'], substr($at['path'], 1));
$channel = $connection->channel();
$tries = [];
while (true) {
    $job = $channel->basic_get($queue);
    if ($job === null) {
        usleep(20000);
        continue;
    }
    $order = json_decode($job->getBody());
    echo "$order->name\n";
    $tries[$order->name] = ($tries[$order->name] ?? 0) + 1;
    if ($tries[$order->name] <= $order->fails) {
        $headers = new AMQPTable(['laravel' => ['attempts' => 1]]);
        $released = new AMQPMessage($job->getBody(), ['delivery_mode' => 2, 'application_headers' => $headers]);
        $channel->basic_publish($released, '', $order->fatal ? $queue : "$queue.delay.5000", true);
    }
    $channel->basic_ack($job->getDeliveryTag());
}
