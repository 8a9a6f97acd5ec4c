import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** The same as worker.js, with amqp-client and four threads. */
public final class Worker {
  private static final int KILLED = 137;

  private static Void work(Channel channel, Delivery delivery) throws Exception {
    boolean isPoison = new String(delivery.getBody(), StandardCharsets.UTF_8).equals("poison");
    Thread.sleep(isPoison ? 100 : 5);
    if (isPoison) {
      Runtime.getRuntime().halt(KILLED);
    }
    Map<String, Object> headers = new HashMap<>(delivery.getProperties().getHeaders());
    headers.put("bellhop-ack", delivery.getEnvelope().getDeliveryTag());
    channel.basicPublish("bellhop.next", "", delivery.getProperties().builder().headers(headers).build(),
        delivery.getBody());
    return null;
  }

  public static void main(String[] arguments) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setSocketFactory(new UnixSocketFactory(arguments[0]));
    factory.setAutomaticRecoveryEnabled(false);
    Channel channel = factory.newConnection().createChannel();
    ExecutorService threads = Executors.newFixedThreadPool(4);
    channel.basicQos(10);
    channel.basicConsume(arguments[1], false, (tag, delivery) -> threads.submit(() -> work(channel, delivery)),
        tag -> { });
  }
}
