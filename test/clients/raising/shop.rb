# See shop.py.
require "net/http"

class OutOfStock < StandardError; end

def charge(depth, cause, customer, number)
  charge(depth - 1, cause, customer, number) if depth > 0
  raise "duplicate key violates constraint \"address\"\nDETAIL:  Key (address)=(#{customer})" if cause == "duplicate"
  raise OutOfStock, "item #{number} for #{customer.split[0]}@example.com" if cause == "stock"
  Integer(customer) if cause == "bug"
  begin
    Net::HTTPResponse::CODE_TO_OBJ[cause].new("1.1", cause, nil).value
  rescue Net::HTTPExceptions
    raise "order #{number} failed"
  end
end

$stdin.each_line(chomp: true) do |line|
  order = line.split("|")
  charge(30 + order[2].to_i % 7, *order)
rescue StandardError => error
  raise if ARGV[0]
  print error.full_message(highlight: false), "\0"
end
