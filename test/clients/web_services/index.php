<?php
// A step for `bellhop work --post`, with PHP behind nginx. test_web_services.py says what the paths do.
$body = file_get_contents('php://input');
if (($_SERVER['HTTP_AUTHORIZATION'] ?? '') !== 'Bearer the-token') {
    http_response_code(401);
} elseif ($_SERVER['REQUEST_URI'] === '/ok') {
    echo 'OK';
} elseif ($_SERVER['REQUEST_URI'] !== '/upper') {
    http_response_code(404);
} elseif (str_contains($body, 'BAD')) {
    http_response_code(422);
    echo 'no such order';
} else {
    usleep(30000);
    header('Bellhop-Result: true');
    header('Amqp-Headers: {"by":"php"}');
    echo strtoupper($body);
}
