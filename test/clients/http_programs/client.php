<?php
// One request by PHP's curl extension. ../test_http_clients.py says what the arguments are.
[, $address, $method, $target, $file] = $argv;
$isUnix = $address[0] === '/';
$curl = curl_init('http://' . ($isUnix ? 'bellhop' : $address) . $target);
if ($isUnix) {
    curl_setopt($curl, CURLOPT_UNIX_SOCKET_PATH, $address);
}
if ($file !== '') {
    curl_setopt_array($curl, [CURLOPT_UPLOAD => true, CURLOPT_INFILE => fopen($file, 'rb'), CURLOPT_INFILESIZE => filesize($file)]);
}
curl_setopt_array($curl, [
    CURLOPT_CUSTOMREQUEST => $method,
    CURLOPT_HTTPHEADER => array_slice($argv, 5),
    CURLOPT_PROXY => '',
    CURLOPT_WRITEHEADER => STDERR,
]);
if (!curl_exec($curl)) {
    throw new RuntimeException(curl_error($curl));
}
