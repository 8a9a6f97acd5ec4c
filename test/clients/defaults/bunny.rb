# Bunny with its defaults. ../default_services.py describes the program.
require 'bunny'

url, results, jobs = ARGV
# Bunny logs to the standard output.
report = $stdout.dup.tap { |stream| stream.sync = true }
$stdout.reopen($stderr)
output = Bunny.new(url).start.create_channel.default_exchange

if jobs
  channel = Bunny.new(url).start.create_channel
  channel.on_uncaught_exception do |error|
    warn error.inspect
    exit!
  end
  channel.queue(jobs, durable: true).subscribe(manual_ack: true) do |info, _, body|
    # The two connections recover side by side. Which of them is first must not decide the comparison.
    @waited ||= sleep 2 if info.redelivered?
    report.puts body[0, 8]
    $stdin.gets
    begin
      output.publish(body, routing_key: results)
    ensure
      channel.ack(info.delivery_tag)
    end
  end
  sleep
end
$stdin.each_line(chomp: true) do |path|
  output.publish(File.binread(path), routing_key: results)
  report.puts 'sent'
end
