import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;

/** Never answers a first attempt, and leaves the rest to the client's recovery. Arguments: a URL and a queue. */
public final class Forgetful {
  public static void main(String[] arguments) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUri(arguments[0]);
    factory.setNetworkRecoveryInterval(200);
    Channel channel = factory.newConnection().createChannel();
    channel.basicConsume(arguments[1], false, (tag, delivery) -> {
      if (((Number) delivery.getProperties().getHeaders().get("x-acemq-attempt")).intValue() > 1) {
        channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
      }
    }, tag -> { });
    Thread.currentThread().join();
  }
}
