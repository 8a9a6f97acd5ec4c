<?php
// PHP's amqp extension with its defaults. ../default_services.py describes the program.

function connect(string $url): AMQPChannel
{
    $at = parse_url($url);
    $connection = new AMQPConnection(['host' => $at['host'], 'port' => $at['port']]);
    $connection->connect();
    return new AMQPChannel($connection);
}

[, $url, $results, $jobs] = $argv + [3 => null];
$output = new AMQPExchange(connect($url));

if ($jobs) {
    $queue = new AMQPQueue(connect($url));
    $queue->setName($jobs);
    $queue->consume(function (AMQPEnvelope $job) use ($queue, $output, $results) {
        echo substr($job->getBody(), 0, 8), "\n";
        fgets(STDIN);
        try {
            $output->publish($job->getBody(), $results);
        } finally {
            $queue->ack($job->getDeliveryTag());
        }
    });
    exit(1);
}
while ($line = fgets(STDIN)) {
    $output->publish(file_get_contents(trim($line)), $results);
    echo "sent\n";
}
