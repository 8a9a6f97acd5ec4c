<?php
// See shop.py.
class OutOfStock extends Exception {}

function charge(int $depth, string $cause, string $customer, string $number) {
    if ($depth > 0) charge($depth - 1, $cause, $customer, $number);
    $name = strtok($customer, ' ');
    match ($cause) {
        'duplicate' => throw new PDOException("SQLSTATE[23000]: 1062 Duplicate entry '$customer' for key 'address'"),
        'stock' => throw new OutOfStock("item $number for $name@example.com"),
        'bug' => intdiv($number, 0),
        default => throw new RuntimeException("order $number failed", 0,
                                              new Exception("HTTP/1.1 $cause returned for \"http://bank/$name\".")),
    };
}

while ($line = fgets(STDIN)) {
    $order = explode('|', trim($line));
    try {
        charge(30 + $order[2] % 7, ...$order);
    } catch (Throwable $error) {
        if ($argc > 1) throw $error;
        echo $error, "\0";
    }
}
