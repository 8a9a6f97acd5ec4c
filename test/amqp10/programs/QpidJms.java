// Qpid JMS 2, under those commands of ../libraries.py that JMS has a way to say. It gives credit by itself.

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.MapMessage;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.StreamMessage;
import jakarta.jms.TextMessage;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.qpid.jms.JmsConnectionFactory;

public class QpidJms {
  static final String LETTERS = "0123456789abcdefghijklmnopqrstuvwxyz_";
  static final int INDIVIDUAL_ACKNOWLEDGE = 101;
  static final List<String> ACK_TYPES = List.of("", "accepted", "rejected", "released", "modified");

  static Connection connection;
  static Session session;
  static final Map<String, MessageProducer> producers = new HashMap<>();
  static final Map<String, MessageConsumer> consumers = new HashMap<>();
  static final ArrayDeque<Message> unsettled = new ArrayDeque<>();
  static String outcome;

  static String textOf(int size) {
    return LETTERS.repeat(size / LETTERS.length() + 1).substring(0, size);
  }

  static Message compose(String kind, String text) throws JMSException {
    switch (kind) {
      case "data":
        BytesMessage bytes = session.createBytesMessage();
        bytes.writeBytes(text.getBytes(StandardCharsets.UTF_8));
        return bytes;
      case "sequence":
        StreamMessage stream = session.createStreamMessage();
        stream.writeString(text);
        return stream;
      case "map":
        MapMessage map = session.createMapMessage();
        map.setString("text", text);
        return map;
      default:
        return session.createTextMessage(kind.equals("null") ? null : text);
    }
  }

  static String describe(Message message) throws JMSException {
    String kind = "null";
    String text = "";
    if (message instanceof BytesMessage) {
      byte[] bytes = message.getBody(byte[].class);
      kind = "data";
      text = bytes == null ? "" : new String(bytes, StandardCharsets.UTF_8);
    } else if (message instanceof StreamMessage stream) {
      kind = "sequence";
      text = stream.readString();
    } else if (message instanceof MapMessage map) {
      kind = "map";
      text = map.getString("text");
    } else if (message instanceof TextMessage string && string.getText() != null) {
      kind = "string";
      text = string.getText();
    }
    return String.join(" ", kind, "" + text.length(), text.equals(textOf(text.length())) ? "intact" : "damaged",
        "" + message.getIntProperty("JMSXDeliveryCount"),
        message.getJMSReplyTo() instanceof Queue queue ? queue.getQueueName() : "-",
        message.getJMSType() + "," + message.getJMSDeliveryMode() + "," + message.getObjectProperty("pages"));
  }

  static String send(String[] words) throws JMSException {
    Message message = compose(words[2], textOf(Integer.parseInt(words[3])));
    message.setJMSType("scan");
    message.setIntProperty("pages", 3);
    MessageProducer producer = producers.get(words[1]);
    producer.setDeliveryMode(words[2].equals("string") ? DeliveryMode.NON_PERSISTENT : DeliveryMode.PERSISTENT);
    try {
      if (words[4].equals("-")) producer.send(message);
      else producer.send(session.createQueue(words[4]), message);
      outcome = "accepted";
    } catch (JMSException error) {
      outcome = "rejected";
    }
    return "sent";
  }

  static String attach(String[] words) {
    try {
      Queue queue = words[2].equals("-") ? null : session.createQueue(words[2]);
      if (words[0].equals("sender")) producers.put(words[1], session.createProducer(queue));
      else consumers.put(words[1], session.createConsumer(queue));
      return "attached";
    } catch (JMSException error) {
      return "refused " + error.getMessage().replaceAll("(?s).*condition = (\\S+)\\].*", "$1");
    }
  }

  static String run(String[] words) throws JMSException {
    switch (words[0]) {
      case "sender", "receiver":
        return attach(words);
      case "send":
        return send(words);
      case "outcome":
        return outcome;
      case "credit":
        return "ok";
      case "receive":
        unsettled.add(consumers.get(words[1]).receive());
        return describe(unsettled.getLast());
      case "settle":
        Message message = unsettled.remove();
        message.setIntProperty("JMS_AMQP_ACK_TYPE", ACK_TYPES.indexOf(words[2]));
        message.acknowledge();
        return "ok";
      case "close":
        connection.close();
        return "closed";
      default:
        throw new IllegalArgumentException("unknown command " + words[0]);
    }
  }

  public static void main(String[] arguments) throws JMSException {
    String url = "amqp://" + arguments[0] + "?jms.forceSyncSend=true&amqp.vhost=vhost:" + arguments[1];
    connection = new JmsConnectionFactory(url).createConnection("guest", "guest");
    connection.start();
    session = connection.createSession(false, INDIVIDUAL_ACKNOWLEDGE);
    System.out.println("open");
    for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); ) {
      System.out.println(run(lines.nextLine().split(" ")));
    }
  }
}
