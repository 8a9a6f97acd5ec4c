# The same as worker.js, with Bunny and four threads.
require 'bunny'
require_relative '../ruby_bunny/unix_session'

path, queue = ARGV

connection = UnixSession.new(path, automatically_recover: false, log_level: Logger::FATAL,
                                   continuation_timeout: 60_000).start
channel = connection.create_channel(nil, 4)
channel.prefetch(10)
channel.basic_consume(queue, channel.generate_consumer_tag) do |info, properties, body|
  sleep(body == 'poison' ? 0.1 : 0.005)
  Process.kill('KILL', Process.pid) if body == 'poison'
  headers = properties.headers.merge('bellhop-ack' => info.delivery_tag.to_i)
  channel.basic_publish(body, 'bellhop.next', '', headers: headers, message_id: properties.message_id)
end
sleep
