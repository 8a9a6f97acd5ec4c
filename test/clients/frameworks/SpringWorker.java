import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;

/**
 * Imitates Spring AMQP's SimpleMessageListenerContainer around a listener, with the client that Spring uses. Arguments
 * as in bank.py. With --retry it has the retry interceptor and RejectAndDontRequeueRecoverer.
 */
public final class SpringWorker {
  private static final class AmqpRejectAndDontRequeueException extends RuntimeException {
    private static final long serialVersionUID = 1;
  }

  private static Path ledger;

  /** Notes and does the next of the order's acts, of which the last repeats. */
  private static void charge(byte[] body) throws IOException, InterruptedException {
    String order = new String(body);
    List<String> words = Pattern.compile("[\\w-]+").matcher(order.substring(0, order.indexOf(']'))).results()
        .map(MatchResult::group).toList();  // name, NAME, acts, ACT...
    long tries = Files.readAllLines(ledger).stream().filter(line -> line.startsWith(words.get(1) + " ")).count();
    String act = words.get((int) Math.min(3 + tries, words.size() - 1));
    Files.writeString(ledger, words.get(1) + " " + act + "\n", StandardOpenOption.APPEND);
    switch (act) {
      case "die" -> new ProcessBuilder("sh", "-c", "kill -KILL " + ProcessHandle.current().pid()).start().waitFor();
      case "fail" -> throw new IllegalStateException("the bank is away");
      case "raise" -> throw new AmqpRejectAndDontRequeueException();
      default -> { }
    }
  }

  private static void chargeWithRetries(byte[] body) throws IOException, InterruptedException {
    for (int attempt = 0; attempt < 3; attempt++) {
      try {
        charge(body);
        return;
      } catch (RuntimeException failure) {
        // The interceptor tries again within the same delivery.
      }
    }
    throw new AmqpRejectAndDontRequeueException();
  }

  /** The container settles with `multiple`, whichever way. */
  private static void handle(Channel channel, Delivery input, boolean retries) throws IOException {
    long tag = input.getEnvelope().getDeliveryTag();
    try {
      if (retries) {
        chargeWithRetries(input.getBody());
      } else {
        charge(input.getBody());
      }
      channel.basicAck(tag, true);
    } catch (RuntimeException | InterruptedException failure) {
      channel.basicNack(tag, true, !(failure instanceof AmqpRejectAndDontRequeueException));
    }
  }

  public static void main(String[] arguments) throws Exception {
    String queue = arguments[1];
    ledger = Path.of(arguments[2]);
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUri(arguments[0]);
    factory.setAutomaticRecoveryEnabled(false);
    factory.setHandshakeTimeout(40000);
    Channel channel = factory.newConnection().createChannel();
    channel.queueDeclare(queue, true, false, false, null);
    channel.queueDeclarePassive(queue);
    channel.basicQos(10);
    boolean retries = arguments.length > 3;
    channel.basicConsume(queue, false, (consumer, input) -> handle(channel, input, retries), consumer -> { });
  }
}
