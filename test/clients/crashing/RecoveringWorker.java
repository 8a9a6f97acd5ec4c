import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.ShutdownSignalException;
import java.util.HashMap;
import java.util.Map;

/** Hops with bellhop-ack, and leaves a lost connection to the client's automatic recovery. */
public final class RecoveringWorker {
  /** Arguments: a Unix socket, a queue, and the step's `payload`. */
  public static void main(String[] arguments) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setSocketFactory(new UnixSocketFactory(arguments[0]));
    factory.setNetworkRecoveryInterval(200);
    Channel channel = factory.newConnection().createChannel();
    channel.confirmSelect();
    channel.basicQos(10);
    channel.basicConsume(arguments[1], false, (consumer, input) -> {
      long tag = input.getEnvelope().getDeliveryTag();
      Map<String, Object> headers = new HashMap<>(input.getProperties().getHeaders());
      headers.put("bellhop-ack", tag);
      try {
        channel.basicPublish("bellhop.next", "", input.getProperties().builder().headers(headers).build(),
            arguments[2].equals("read") ? new byte[0] : input.getBody());
        if (!channel.waitForConfirms()) {
          channel.basicReject(tag, true);
        }
      } catch (InterruptedException | ShutdownSignalException lost) {
        // The broker delivers the input again.
      }
    }, consumer -> { });
  }
}
