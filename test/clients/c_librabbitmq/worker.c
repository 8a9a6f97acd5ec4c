/* The worker of test_worker_lives.py. librabbitmq has no recovery, so each connection gets a new process. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "connection.h"

enum { CHANNEL = 1, HEADERS_MAX = 64 };

static int handle(amqp_connection_state_t connection, const amqp_envelope_t* input) {
  char act[64], text[2048];
  const amqp_bytes_t body = input->message.body;
  snprintf(text, sizeof text, "%.*s+", (int)body.len, (char*)body.bytes);
  const amqp_bytes_t result = amqp_cstring_bytes(text);
  printf("%.*s\n", (int)body.len, text);
  fflush(stdout);
  if (scanf("%63s", act) != 1) fail("reading an act");

  const uint64_t tag = input->delivery_tag;
  amqp_basic_properties_t properties = input->message.properties;
  if (strcmp(act, "ack") == 0) return amqp_basic_ack(connection, CHANNEL, tag, 0);
  if (strcmp(act, "nack") == 0) return amqp_basic_nack(connection, CHANNEL, tag, 0, 1);
  if (strcmp(act, "reject") == 0) return amqp_basic_reject(connection, CHANNEL, tag, 0);
  if (strcmp(act, "reply") == 0) {
    return amqp_basic_publish(connection, CHANNEL, amqp_empty_bytes, properties.reply_to, 0, 0, NULL, result) ||
           amqp_basic_ack(connection, CHANNEL, tag, 0);
  }
  amqp_table_entry_t headers[HEADERS_MAX] = {
      {amqp_cstring_bytes("bellhop-ack"), {AMQP_FIELD_KIND_I64, {.i64 = (int64_t)tag}}}};
  if (properties.headers.num_entries >= HEADERS_MAX) fail("copying the headers");
  memcpy(headers + 1, properties.headers.entries, properties.headers.num_entries * sizeof *headers);
  properties.headers = (amqp_table_t){properties.headers.num_entries + 1, headers};
  return amqp_basic_publish(connection, CHANNEL, amqp_cstring_bytes(act), amqp_empty_bytes, 0, 0, &properties, result);
}

/* Ends the process when the connection is lost. */
static _Noreturn void serve(const char* address, char** queues) {
  amqp_connection_state_t connection = open_connection(address);
  open_channel(connection, CHANNEL);
  amqp_basic_qos(connection, CHANNEL, 0, 10, 0);
  for (; *queues != NULL; queues++) {
    amqp_basic_consume(connection, CHANNEL, amqp_cstring_bytes(*queues), amqp_empty_bytes, 0, 0, 0, amqp_empty_table);
    check(amqp_get_rpc_reply(connection), "basic.consume");
  }
  for (;;) {
    amqp_envelope_t input;
    check(amqp_consume_message(connection, &input, NULL, 0), "consuming");
    if (handle(connection, &input) != 0) fail("answering");
    amqp_destroy_envelope(&input);
  }
}

int main(int count, char** arguments) {
  if (count < 3) fail("an address and queues are needed; the start");
  /* A buffer would take the acts of the next process along. */
  setvbuf(stdin, NULL, _IONBF, 0);
  for (;;) {
    if (fork() == 0) serve(arguments[1], arguments + 2);
    wait(NULL);
    usleep(100000);
  }
}
