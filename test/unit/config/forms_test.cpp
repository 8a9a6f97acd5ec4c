// Each form in which people type a value gives the configuration of the clean form, or an error that names
// the cause.
#include <cstdio>
#include <cstdlib>

#include "test/support/catch.h"
#include "test/unit/config/errors_of.h"

using namespace bellhop::config;

namespace {

const std::string form_broker = "broker: { url: amqp://h }\n";

// Files with @@ where the value goes.
const std::string any_file = "@@";
const std::string after_broker = form_broker + "@@";
const std::string in_url = "broker:\n  url: @@\n";
const std::string in_bucket = form_broker + "stores: { a: { type: s3, @@ } }";
const std::string in_directory = form_broker + "stores: { a: { type: filesystem, path: /x, @@ } }";

// Each kind of value, in several of the places that read one.
const Lines sizes = {form_broker + "claim_check: { threshold: @@ }",
                     form_broker + "limits: { message_bytes: @@ }",
                     form_broker + "routes: [{ name: r, claim_check: { threshold: @@ } }]"};
const Lines counts = {form_broker + "limits: { sessions: @@ }",
                      form_broker + "listen: [{ unix: /s, allow_uids: [@@] }]",
                      "broker: { url: 'amqp://u:p@h' }\nspool: { drain_rate: @@ }"};
const Lines times = {form_broker + "consume: { hold_max: @@ }",
                     form_broker + "queues: [{ match: q, retry: [@@] }]",
                     form_broker + "stores: { a: { type: s3, bucket: abc, timeout: @@ } }"};
const Lines timeouts = {form_broker + "queues: [{ match: q, timeout: @@ }]",
                        form_broker + "pipelines: { p: { steps: [{ name: a, timeout: @@ }] } }"};
const Lines retentions = {form_broker + "stores: { a: { type: filesystem, path: /x, retention: @@ } }",
                          form_broker + "stores: { a: { type: s3, bucket: abc, retention: @@ } }"};
const Lines switches = {form_broker + "admin: { watch: @@ }",
                        form_broker + "pipelines: { p: { steps: [a], undo: @@ } }",
                        form_broker + "listen: [{ tcp: 'localhost:1', anonymous: @@ }]"};
const Lines modes = {form_broker + "listen: [{ unix: /s, mode: @@ }]",
                     form_broker + "stores: { a: { type: filesystem, path: /x, mode: @@ } }"};
const Lines addresses = {form_broker + "listen: [{ tcp: @@ }]", form_broker + "admin: { tcp: @@ }"};

struct Form {
  Lines places;
  std::string typed;
  std::string expected;  // the clean form, or a part of the error
};

const std::vector<Form> taken_forms = {
    {sizes, "64KB", "64000B"},
    {sizes, "64kb", "64000B"},
    {sizes, "\"64 KiB\"", "64KiB"},
    {sizes, "64 kib", "64KiB"},
    {sizes, "1Mi", "1MiB"},
    {sizes, "1.5MiB", "1536KiB"},
    {sizes, "0.1KiB", "103B"},
    {sizes, "65536", "64KiB"},
    {sizes, "65_536", "64KiB"},
    {sizes, "100 bytes", "100B"},
    {sizes, "1TiB", "1024GiB"},
    {sizes, "1.048576e+06", "1MiB"},
    {sizes, "'1.048576E6 bytes'", "1MiB"},
    {sizes, "1e+06KB", "1GB"},
    {sizes, "5e-1KiB", "512"},
    {sizes, "'500.0'", "500"},
    {sizes, "64.000000", "64"},
    {sizes, "65536.000", "64KiB"},
    {sizes, "64.000e0", "64"},
    {counts, "500.0", "500"},
    {counts, "'1e+06'", "1000000"},
    {counts, "1.5e3", "1500"},
    {counts, "10e-1", "1"},
    {times, "1.2e+06ms", "20m"},
    {{in_url}, "amqp://h?heartbeat=10.0", "amqp://h?heartbeat=10"},
    {times, "1.5s", "1500ms"},
    {times, "1.1s", "1100ms"},
    {times, "1h30m", "90m"},
    {times, "1H30M", "90m"},
    {times, "1 hour 30 minutes", "90m"},
    {times, "\"30 s\"", "30s"},
    {times, "10min", "10m"},
    {times, "2w", "14d"},
    {timeouts, "5 min", "5m"},
    {timeouts, "'Off'", "off"},
    {timeouts, "false", "off"},
    {timeouts, "0", "off"},
    {retentions, "1y", "365d"},
    {retentions, "30 days", "30d"},
    {{in_directory}, "retention: Never", "retention: never"},
    {{in_bucket}, "bucket: abc, retention: Never", "bucket: abc"},
    {switches, "True", "true"},
    {switches, "yes", "true"},
    {switches, "ON", "true"},
    {switches, "1", "true"},
    {switches, "off", "false"},
    {switches, "'No'", "false"},
    {{after_broker}, "stores: { a: { type: S3, bucket: abc } }", "stores: { a: { type: s3, bucket: abc } }"},
    {{after_broker}, "log: { level: INFO, format: JSON }", "log: { level: info, format: json }"},
    {{after_broker}, "log: { level: warning }", "log: { level: warn }"},
    {{after_broker}, "log: { level: '${FORMS_UNSET:-WARNING}' }", "log: { level: warn }"},
    {{after_broker}, "claim_check: { inline_framing: as-needed }", ""},
    {{after_broker}, "limits: { sessions: '1_000' }", "limits: { sessions: 1000 }"},
    {{after_broker},
     "stores: { 1: { type: '${FORMS_UNSET:-s3}', bucket: 123 } }\nclaim_check: { store: 1 }",
     "stores: { '1': { type: s3, bucket: '123' } }"},
    {{after_broker},
     "limits: { sessions: '7', drain_timeout: '0' }",
     "limits: { sessions: 7, drain_timeout: 0s }"},
    {modes, "0o660", "'0660'"},
    {modes, "0660", "'0660'"},
    {modes, "660", "'0660'"},

    {{after_broker},
     "x-base: &base { type: filesystem, path: /x, fsync: false }\nstores: { a: { path: /y, <<: *base } }",
     "stores: { a: { type: filesystem, path: /y, fsync: false } }"},
    {{after_broker},
     "x-a: &a { sessions: 1 }\nx-b: &b { <<: *a, tcp_sessions: 2 }\nx-c: &c { sessions: 3, drain_timeout: 1s "
     "}\n"
     "limits: { <<: [*b, *c] }",
     "limits: { sessions: 1, tcp_sessions: 2, drain_timeout: 1s }"},
    {{after_broker},
     "x-all: &all { p: { steps: [a] } }\npipelines: { <<: *all }",
     "pipelines: { p: { steps: [a] } }"},
    {{any_file}, "x-all: &all\n  broker: { url: amqp://h }\n<<: *all\n", form_broker},
    {{after_broker}, "x-note: ${FORMS_UNSET}", ""},
    {{after_broker}, "routes:\n", ""},
    {{after_broker}, "listen:\nstores:\npipelines:\nqueues:\nhttp:\nlimits:\nlog:\n  # level: debug\n", ""},
    {{after_broker}, "routes:\n  - name: r\n    headers:\n    stamp:\n", "routes: [{ name: r }]"},
    {{after_broker}, "---\n", ""},
    {{any_file}, "---\n# a comment\n---\n" + form_broker + "---\n# another\n", form_broker},
    {{any_file},
     "\xef\xbb\xbf"
     "broker:\r\n  url: amqp://h\r\n",
     form_broker},

    {addresses, "5673", "'127.0.0.1:5673'"},
    {{in_bucket}, "bucket: s3://abc/claims", "bucket: abc, prefix: claims/"},
    {{in_bucket}, "bucket: S3://abc/a/b/", "bucket: abc, prefix: a/b/"},
    {{in_bucket}, "bucket: s3://abc/, prefix: p", "bucket: abc, prefix: p"},
    {{in_bucket},
     "bucket: abc, endpoint: HTTP://h, sse: aes256",
     "bucket: abc, endpoint: http://h, sse: AES256"},
    {{after_broker},
     "stores: { a: { type: GCS, bucket: gs://abc/p } }",
     "stores: { a: { type: gcs, bucket: abc, prefix: p/ } }"},
    {{after_broker},
     "stores: { a: { type: Azure, container: az://abc/p, endpoint: HTTP://h/A, compress: ZSTD } }",
     "stores: { a: { type: azure, container: abc, prefix: p/, endpoint: http://h/A, compress: zstd } }"},
    {{in_url}, "amqp://h:5672//", "amqp://h/%2F"},
    {{in_url}, "h:5672//", "amqp://h/%2F"},
    {{in_url}, "u:p@h:5671", "amqps://u:p@h"},
    {{in_url}, "AMQP://h", "amqp://h"},
    {{in_url}, "amqp://a,amqp://b", "[amqp://a, amqp://b]"},
    {{in_url}, "amqp://u:x,y@a/v, amqps://u:p@b/w", "['amqp://u:x%2Cy@a/v', 'amqps://u:p@b/w']"},
    {{in_url}, "amqp://a;amqp://b", "[amqp://a, amqp://b]"},
    {{in_url}, "amqp://u:p@a:1,b/v", "['amqp://u:p@a:1/v', 'amqp://u:p@b/v']"},
    {{in_url}, "amqp://h?heartbeat=10", "amqp://h\n  heartbeat: 10s"},
    {{in_url},
     "amqp://h/v?heartbeat=0&connection_timeout=500",
     "amqp://h/v\n  heartbeat: 0\n  connect_timeout: 500ms"},
    {{in_url},
     "amqp://h?connection_timeout=10000",
     "amqp://h\n  connect_timeout: 10s\nlimits: { handshake_timeout: 12s }"},
    {{in_url}, "amqp://h/?channel_max=10", "amqp://h\nlimits: { channels_per_session: 10 }"},
    {{in_url}, "amqp://a,amqp://b?heartbeat=5", "[amqp://a, amqp://b]\n  heartbeat: 5s"},
    {{in_url}, "amqp+unix:///s?heartbeat=5&vhost=v", "amqp+unix:///s?vhost=v\n  heartbeat: 5s"},
    {{in_url},
     "amqps://h?verify=verify_none&server_name_indication=n",
     "amqps://h\n  tls: { verify: false, server_name: n }"},
    {{in_url}, "amqp://app:${FORMS_PW}@h/v", "amqp://app:a%2Fb%23c%3Fd%25e%20f%40g%3Ah%25@h/v"},
    {{in_url}, "amqp://app:${FORMS_UNSET:-a%2Fb/%00}@h", "amqp://app:a%2Fb%2F%2500@h"},
    {{in_url}, "amqp://${FORMS_UNSET:-app:a://b}@h", "amqp://app:a%3A%2F%2Fb@h"},
    {{in_url},
     "amqp://u:${FORMS_UNSET:-/}@${FORMS_UNSET:-a/v},amqp://u:${FORMS_UNSET:-?}@b",
     "['amqp://u:%2F@a/v', 'amqp://u:%3F@b']"},
    {{in_url}, "amqp://amqp:${FORMS_UNSET:-//x}@h", "amqp://amqp:%2F%2Fx@h"},
    {{in_url}, "amqp://h/${FORMS_UNSET:-/}", "amqp://h/%2F"},
};

const std::vector<Form> refused_forms = {
    {sizes, "64k", "'64k' is ambiguous: write 64KB for 64000 bytes or 64KiB for 65536"},
    {sizes, "1M", "'1M' is ambiguous: write 1MB for 1000000 bytes or 1MiB for 1048576"},
    {sizes, "'1,5MiB'", "has a comma"},
    {sizes, "64.000", "is ambiguous: write 64 or 64000"},
    {sizes, "64.000B", "is ambiguous: write 64 or 64000"},
    {sizes, "64.500", "is not a whole number of bytes"},
    {sizes, "1.0485765e+06", "is not a whole number of bytes"},
    {sizes, "1e+20", "is too large"},
    {{counts[0]}, "1.000", "is ambiguous: write 1 or 1000"},
    {{counts[0]}, "500.5", "is not a whole number"},
    {{counts[0]}, "1e3KB", "is not a whole number"},
    {{counts[0]}, "1e+20", "is out of range"},
    {sizes, "30s", "has no valid size unit"},
    {sizes, "$FORMS_PW", "a variable is written ${FORMS_PW}"},
    {times, "30", "'30' is ambiguous: write 30s for seconds or 30ms for milliseconds"},
    {times, "1h30", "has no unit after its last number"},
    {times, "30m1h", "do not go from large to small"},
    {times, "0.0001s", "is not in whole milliseconds"},
    {retentions, "30", "write 30d for days or 30s for seconds; or never"},
    {retentions, "6M", "write 6m for minutes, or months in days"},
    {retentions, "0", "allowed: 1m to 36500d; or never"},
    {{after_broker}, "admin:\n  watch:\n", "admin.watch: is empty, but must be true or false"},
    {{any_file}, "```yaml\n" + form_broker + "```\n", "Markdown's fence"},
    {switches, "maybe", "is neither"},
    {modes, "0o999", "is not a file mode"},
    {addresses, "':5673'", "write 127.0.0.1:5673 for this host or 0.0.0.0:5673 for all"},
    {addresses, "70000", "not a number up to 65535"},
    {{in_bucket}, "bucket: s3://abc/a, prefix: b", "conflicts with a prefix in bucket"},
    {{in_bucket}, "bucket: ftp://abc/a", "allowed: a bucket's name, or s3://bucket/prefix"},
    {{in_url}, "h", "does not begin with amqp://, or amqps:// for TLS"},
    {{in_url}, "amqp://h?auth_mechanism=external", "has ?auth_mechanism, which bellhop chooses itself"},
    {{in_url}, "amqp://h?frame_max=8192", "has ?frame_max, which bellhop does not support"},
    {{in_url}, "amqp://h?hartbeat=1", "did you mean heartbeat?"},
    {{in_url}, "amqp://h?heartbeat=often", "broker.url?heartbeat: 'often' is not a valid time"},
    {{in_url},
     "amqp://h?heartbeat=1\n  heartbeat: 2s",
     "broker.heartbeat: conflicts with broker.url?heartbeat"},
    {{in_url}, "[amqp://a?heartbeat=1, amqp://b?heartbeat=2]", "has another ?heartbeat than before"},
    {{in_url}, "amqp://h?verify=verify_peer", "has ?verify without TLS"},
    {{in_url},
     "amqps://a,amqps://b?verify=verify_none",
     "has different TLS parameters from the URL before it"},
    {{in_url},
     "amqps://h?cacertfile=/no/%24%7BHOME%7D",
     "broker.url?cacertfile: file '/no/${HOME}' cannot be read"},
    {{after_broker},
     "stores: { a: { Type: memory } }",
     "stores.a.Type: unknown key (did you mean type? Keys are in lower case)"},
    {{any_file}, "broker: { URL: amqp://h }", "did you mean url? Keys are in lower case"},
    {{after_broker}, "claimCheck: {}", "did you mean claim_check?"},
    {{after_broker}, "log: { x-note: a }", "log.x-note: unknown key"},
    {{after_broker}, "log: { <<: base }", "log.<<: needs a mapping to merge"},
    {{after_broker}, "log: { <<: {}, <<: {} }", "<< appears twice"},
    {{after_broker}, "spool:\n", "write `spool: {}` for a spool with the defaults, or remove it"},
    {{after_broker}, "listen: [{ unix: /s, allow_uids: }]", "allow_uids: is empty"},
    {{after_broker}, "---\nlog: {}\n", "a second document"},
    {{any_file},
     "broker:\n\u00a0\u00a0url: amqp://h\n",
     "f:2:1: yaml: a no-break space (U+00A0): type a plain space"},
    {{any_file}, "broker:\n  url:\u00a0amqp://h\n", "f:2:7: yaml: a no-break space"},
    {{in_url}, "amqp://h\u00a0", "a no-break space"},
    {{in_url}, "amqp://h\u200b", "a zero-width space"},
    {{in_url}, "\u201camqp://h\u201d", "a typographic quote"},
    {sizes, "\"64\u00a0KiB\"", "a no-break space"},
    {{after_broker}, "service: \"a\u00a0b\" # \u00a0\nlog: { level: loud }", "'loud' is not known"},
    {{any_file},
     std::string("\xff\xfe"
                 "b\0",
                 4),
     "the file is in UTF-16"},
};

std::string filled(std::string place, const std::string& value) {
  return place.replace(place.find("@@"), 2, value);
}

Loaded loaded_form(const std::string& yaml) {
  INFO(yaml);
  Loaded loaded = load_text(yaml, "f");
  CHECK(loaded.errors.empty());
  return loaded;
}

struct FormsPassword {
  FormsPassword() { setenv("FORMS_PW", "a/b#c?d%e f@g:h%", 1); }
  ~FormsPassword() { unsetenv("FORMS_PW"); }
};

}  // namespace

TEST_CASE_METHOD(FormsPassword, "a typed form gives the configuration of the clean one", "[config]") {
  for (const auto& [places, typed, clean] : taken_forms) {
    for (const std::string& place : places) {
      INFO(filled(place, typed));
      CHECK((loaded_form(filled(place, typed)).config == loaded_form(filled(place, clean)).config));
    }
  }
}

TEST_CASE("the schema accepts each form that the loader takes", "[config]") {
  FILE* const validator =
      popen("/usr/bin/python3 test/unit/config/schema_check.py config/bellhop.schema.json --accepts", "w");
  REQUIRE(validator != nullptr);
  for (const Form& form : taken_forms) {
    for (const std::string& place : form.places) {
      const std::string file = filled(place, form.typed);
      CHECK(std::fwrite(file.c_str(), file.size() + 1, 1, validator) == 1);
    }
  }
  CHECK(pclose(validator) == 0);
}

TEST_CASE_METHOD(FormsPassword, "the error for an ambiguous or wrong form names the cause", "[config]") {
  for (const auto& [places, typed, cause] : refused_forms) {
    for (const std::string& place : places) {
      INFO(filled(place, typed));
      std::string errors;
      for (const std::string& error : errors_of(filled(place, typed))) errors += error + "\n";
      CHECK_THAT(errors, ContainsSubstring(cause));
      CHECK(!errors.contains("b#c"));
    }
  }
}

TEST_CASE_METHOD(FormsPassword, "a variable in a shell's form stays text, with a warning if it is set",
                 "[config]") {
  const std::string file = "broker:\n  url: amqp://h\n  username: u\n  password: @@\n";
  for (const std::string typed : {"$FORMS_PW", "$(FORMS_PW)"}) {
    const Loaded loaded = loaded_form(filled(file, typed));
    CHECK(loaded.config.broker.password == typed);
    CHECK(loaded.warnings ==
          Lines{"f:4:13: broker.password: " + typed +
                " is taken as it is written, though such a variable is set: write ${FORMS_PW} "
                "for its value"});
  }
  CHECK(loaded_form(filled(in_url, "amqp://u:$FORMS_PW@h")).warnings.size() == 1);
  for (const std::string typed : {"$FORMS_UNSET", "$FORMS_PWD", "$(FORMS_PW", "a$", "${FORMS_PW}"})
    CHECK(loaded_form(filled(file, typed)).warnings.empty());
}

TEST_CASE("what earlier releases took for text is still text", "[config]") {
  const auto config_of = [](const std::string& yaml) { return loaded_form(form_broker + yaml).config; };
  CHECK(config_of("routes: [{ name: r, headers: { <<: x } }]").routes.at(0).headers.at(0).first == "<<");
  CHECK(config_of("pipelines: { <<: { steps: [a] } }").pipelines.at(0).name == "<<");
  CHECK(config_of("routes: [{ name: yes, headers: { a: True } }]").routes.at(0).headers.at(0).second ==
        "True");
  CHECK(loaded_form(filled(in_url, "amqp://u:a,b;c@h/d,e")).config.broker.urls.at(0).vhost == "d,e");

  const Loaded escaped = loaded_form(filled(in_url, "amqp://h/%3Fheartbeat=30"));
  CHECK(escaped.config.broker.urls.at(0).vhost == "?heartbeat=30");
  CHECK(escaped.warnings.size() == 1);
  const Loaded spaced = loaded_form(form_broker + "service: a\u00a0b");
  CHECK(spaced.config.service == "a\u00a0b");
  CHECK(spaced.warnings ==
        Lines{"f:2:11: yaml: a no-break space (U+00A0) is taken as text: type a plain space"});
  CHECK(loaded_form(form_broker + "service: 'a\u00a0b' # \u201c\u00a0").warnings.empty());
}

// yaml-cpp 0.7 takes a lone CR for text. For 0.8 it ends a comment or a key, but does not reset the column.
// With 0.9, none of these files loads.
TEST_CASE("a CR line end is named, whether or not the file loads", "[config]") {
  const bool is_text = !load_text("broker:\r  url: amqp://h\r", "f").errors.empty();
  const bool is_text_in_comment = load_text(form_broker + "# a\rservice: b", "f").errors.empty();
  const auto check = [](const std::string& yaml, bool loads, const std::string& place) {
    const Loaded loaded = load_text(yaml, "f");
    CHECK_THAT((loads ? loaded.warnings : loaded.errors).at(0),
               ContainsSubstring(place + ": yaml: a CR line end"));
  };
  check("broker:\r  url: amqp://h\r", !is_text, "f:1:8");
  check("# a comment\rbroker:\r  url: amqp://h\r", !is_text, "f:1:12");
  check(form_broker + "# a comment\rlog: { level: debug }", is_text_in_comment, "f:2:12");
}
