# How Kicks' Maxretry treats an exception: twice through the broker's delay loop, then to the error exchange.
# Arguments: a URL and the queue.
require 'bunny'
require 'json'

url, name = ARGV
$stdout.sync = true
channel = Bunny.new(url).start.create_channel
tries = Hash.new(0)
channel.queue(name, passive: true).subscribe(manual_ack: true, block: true) do |delivery, properties, body|
  order = JSON.parse(body)
  puts order['name']
  if (tries[order['name']] += 1) <= order['fails']
    deaths = (properties[:headers]['x-death'] || []).select { |death| death['queue'] == name }
    next channel.reject(delivery.delivery_tag, false) if deaths.sum { |death| death['count'] } < 2

    channel.basic_publish(body, "#{name}-error", delivery.routing_key,
                          headers: { retry_info: { error: 'the bank is away' }.to_json })
  end
  channel.acknowledge(delivery.delivery_tag, false)
end
