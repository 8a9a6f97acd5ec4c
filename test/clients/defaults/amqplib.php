<?php
// php-amqplib with its defaults. ../default_services.py describes the program.

require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;

[, $url, $results, $jobs] = $argv + [3 => null];
$at = parse_url($url);
$connect = fn () => (new AMQPStreamConnection($at['host'], $at['port'], $at['user'], $at['pass']))->channel();
$output = $connect();

if ($jobs) {
    $channel = $connect();
    $channel->basic_consume($jobs, callback: function (AMQPMessage $job) use ($output, $results) {
        echo substr($job->getBody(), 0, 8), "\n";
        fgets(STDIN);
        try {
            $output->basic_publish(new AMQPMessage($job->getBody()), '', $results);
        } finally {
            $job->ack();
        }
    });
    $channel->consume();
    exit(1);
}
while ($line = fgets(STDIN)) {
    $output->basic_publish(new AMQPMessage(file_get_contents(trim($line))), '', $results);
    echo "sent\n";
}
