# The worker of test_worker_lives.py. It leaves a lost connection to bunny's automatic recovery.
require_relative 'unix_session'

path, *queues = ARGV
$stdout.sync = true
channel = UnixSession.new(path, network_recovery_interval: 0.2, log_file: $stderr).start.create_channel
channel.confirm_select
channel.prefetch(10)

queues.each do |queue|
  channel.queue(queue, durable: true).subscribe(manual_ack: true) do |info, properties, body|
    puts body
    tag = info.delivery_tag
    case (act = $stdin.gets.chomp)
    when 'ack' then channel.ack(tag)
    when 'nack' then channel.nack(tag, false, true)
    when 'reject' then channel.reject(tag, false)
    when 'reply'
      channel.basic_publish("#{body}+", '', properties.reply_to)
      channel.ack(tag)
    else
      channel.basic_publish("#{body}+", act, '', headers: properties.headers.merge('bellhop-ack' => tag.to_i))
      channel.reject(tag, true) unless channel.wait_for_confirms
    end
  end
end
sleep
