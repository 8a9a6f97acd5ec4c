/* librabbitmq with the values of its examples. ../default_services.py describes the program. */
#include <stdio.h>
#include <string.h>

#include "test/clients/c_librabbitmq/connection.h"

enum { CHANNEL = 1, BODY_BYTES_MAX = 4 << 20 };

static amqp_connection_state_t connect_to(const char* url) {
  amqp_connection_state_t connection = open_connection(strchr(url, '@') + 1);
  open_channel(connection, CHANNEL);
  return connection;
}

static int publish(amqp_connection_state_t output, const char* results, amqp_bytes_t body) {
  return amqp_basic_publish(output, CHANNEL, amqp_empty_bytes, amqp_cstring_bytes(results), 0, 0, NULL, body);
}

static _Noreturn void work(amqp_connection_state_t input, const char* jobs, amqp_connection_state_t output,
                           const char* results) {
  amqp_basic_consume(input, CHANNEL, amqp_cstring_bytes(jobs), amqp_empty_bytes, 0, 0, 0, amqp_empty_table);
  check(amqp_get_rpc_reply(input), "basic.consume");
  for (;;) {
    amqp_envelope_t job;
    check(amqp_consume_message(input, &job, NULL, 0), "consuming");
    printf("%.8s\n", (char*)job.message.body.bytes);
    getchar();
    const int error = publish(output, results, job.message.body);
    if (amqp_basic_ack(input, CHANNEL, job.delivery_tag, 0) != 0 || error != 0) fail("answering");
    amqp_destroy_envelope(&job);
  }
}

int main(int count, char** arguments) {
  if (count < 3) fail("a URL and a queue are needed; the start");
  setvbuf(stdout, NULL, _IOLBF, 0);
  amqp_connection_state_t output = connect_to(arguments[1]);
  if (count > 3) work(connect_to(arguments[1]), arguments[3], output, arguments[2]);

  static char path[4096], body[BODY_BYTES_MAX];
  while (scanf(" %4095[^\n]", path) == 1) {
    FILE* file = fopen(path, "rb");
    if (file == NULL) fail(path);
    const size_t body_bytes = fread(body, 1, sizeof body, file);
    fclose(file);
    if (publish(output, arguments[2], (amqp_bytes_t){body_bytes, body}) != 0) fail("publishing");
    puts("sent");
  }
  return 0;
}
