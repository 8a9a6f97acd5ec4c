import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Imitates Spring's SimpleMessageListenerContainer. It retries a lost connection for ever, but stops if its queue's
 * passive declaration is refused. It prints each batch, and nacks one that has the body "bad". Arguments: a URL, a
 * queue and the batchSize.
 */
public final class Container {
  private static final int RECEIVE_TIMEOUT_MS = 300;

  private static void listen(Channel channel, String queue, int batchSize) throws IOException, InterruptedException {
    BlockingQueue<Delivery> arrived = new LinkedBlockingQueue<>();
    channel.basicQos(250);
    channel.basicConsume(queue, false, (tag, delivery) -> arrived.add(delivery), tag -> { });
    while (channel.isOpen()) {
      List<String> batch = new ArrayList<>();
      long last = 0;
      while (batch.size() < batchSize) {
        Delivery next = arrived.poll(RECEIVE_TIMEOUT_MS, TimeUnit.MILLISECONDS);
        if (next == null) {
          break;
        }
        batch.add(new String(next.getBody(), StandardCharsets.UTF_8));
        last = next.getEnvelope().getDeliveryTag();
      }
      if (batch.isEmpty()) {
        continue;
      }
      System.out.println(String.join(" ", batch));
      if (batch.contains("bad")) {
        channel.basicNack(last, true, true);
      } else {
        channel.basicAck(last, true);
      }
    }
  }

  public static void main(String[] arguments) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUri(arguments[0]);
    factory.setAutomaticRecoveryEnabled(false);
    while (true) {
      Connection connection = null;
      try {
        connection = factory.newConnection();
        Channel channel = connection.createChannel();
        channel.confirmSelect();
        channel.queueDeclarePassive(arguments[1]);
        listen(channel, arguments[1], Integer.parseInt(arguments[2]));
      } catch (IOException | ShutdownSignalException | TimeoutException failure) {
        if (connection != null && connection.isOpen()) {
          System.out.println("stopped");
          System.exit(1);
        }
        System.out.println("recovering");
        Thread.sleep(200);
      }
    }
  }
}
