# The same as publisher.js, with Bunny, whose own recovery is turned off.
require 'bunny'
address, queue, publisher, life = ARGV
$stdout.sync = true

# Bunny 2.19 walks its set of unconfirmed tags outside the lock. A publish at that moment raises.
Bunny::Channel.prepend(Module.new do
  def handle_ack_or_nack(*)
    @unconfirmed_set_mutex.synchronize { super }
  end
end)

connection = Bunny.new("amqp://guest:guest@#{address}", automatically_recover: false, log_level: :fatal).start
channel = connection.create_channel
channel.queue(queue, durable: true, arguments: { 'x-queue-type' => 'quorum' })
numbers = {}
channel.confirm_select(lambda do |tag, _multiple, nack|
  number = numbers.delete(tag)
  puts "#{nack ? 'nack' : 'ack'} #{number}" if number
end)
puts 'ready 0'
$stdin.each_line do |line|
  number, size = line.split.map(&:to_i)
  numbers[channel.next_publish_seq_no] = number
  channel.basic_publish(''.ljust(size, "#{number},"), '', queue, persistent: true,
                                                                 headers: { publisher: publisher, life: life, number: number })
end
