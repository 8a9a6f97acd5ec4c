// W1's service, which reads each request and answers 204: web_service.js PORT
require('node:http')
  .createServer((request, response) => request.resume().on('end', () => response.writeHead(204).end()))
  .listen(process.argv[2], '127.0.0.1');
