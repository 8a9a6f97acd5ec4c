import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;

/** Declares its queue passively before it consumes, as Spring's containers do, and fails every message. */
public final class Listener {
  public static void main(String[] arguments) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUri(arguments[0]);
    Channel channel = factory.newConnection().createChannel();
    channel.queueDeclarePassive(arguments[1]);
    channel.basicConsume(arguments[1], false,
        (tag, delivery) -> channel.basicNack(delivery.getEnvelope().getDeliveryTag(), false, true), tag -> { });
  }
}
