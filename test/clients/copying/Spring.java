// How a Spring listener with a RepublishMessageRecoverer treats an exception. Arguments: a URL and the queue.
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

public class Spring {
  public static void main(String[] args) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUri(args[0]);
    Connection connection = factory.newConnection();
    Channel listener = connection.createChannel(), template = connection.createChannel();
    Pattern fields = Pattern.compile("\"name\": \"(\\w+)\", \"fails\": (\\d+)");
    Map<String, Integer> tries = new HashMap<>();
    listener.basicQos(250);
    listener.basicConsume(args[1], false, (tag, delivery) -> {
      Matcher order = fields.matcher(new String(delivery.getBody(), StandardCharsets.UTF_8));
      order.find();
      System.out.println(order.group(1));
      if (tries.merge(order.group(1), 1, Integer::sum) <= Integer.parseInt(order.group(2))) {
        Map<String, Object> headers = new HashMap<>(delivery.getProperties().getHeaders());
        headers.put("x-exception-message", "the bank is away");
        headers.put("x-exception-stacktrace", "at Bank.charge(Bank.java:1)\n".repeat(300));
        headers.put("x-original-exchange", delivery.getEnvelope().getExchange());
        template.basicPublish(args[1] + "_error", "error." + delivery.getEnvelope().getRoutingKey(),
            delivery.getProperties().builder().headers(headers).build(), delivery.getBody());
      }
      listener.basicAck(delivery.getEnvelope().getDeliveryTag(), true);
    }, tag -> {});
  }
}
