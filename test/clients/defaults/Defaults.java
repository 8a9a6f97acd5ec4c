// Java's client with its defaults. ../default_services.py describes the program.

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Scanner;

public class Defaults {
  static final Scanner lines = new Scanner(System.in);

  static void fail(Throwable error) {
    error.printStackTrace();
    System.exit(1);
  }

  static void work(Channel input, String jobs, Channel output, String results) throws Exception {
    input.basicConsume(jobs, false, (consumer, job) -> {
      System.out.println(new String(job.getBody(), 0, 8));
      lines.nextLine();
      try {
        try {
          output.basicPublish("", results, null, job.getBody());
        } finally {
          input.basicAck(job.getEnvelope().getDeliveryTag(), false);
        }
      } catch (Exception error) {
        fail(error);
      }
    }, consumer -> { });
    Thread.currentThread().join();
  }

  public static void main(String[] arguments) throws Exception {
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> fail(error));
    var factory = new ConnectionFactory();
    factory.setUri(arguments[0]);
    var output = factory.newConnection().createChannel();
    if (arguments.length > 2) work(factory.newConnection().createChannel(), arguments[2], output, arguments[1]);
    while (lines.hasNextLine()) {
      output.basicPublish("", arguments[1], null, Files.readAllBytes(Path.of(lines.nextLine())));
      System.out.println("sent");
    }
    System.exit(0);
  }
}
