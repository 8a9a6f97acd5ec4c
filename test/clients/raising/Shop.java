import java.io.IOException;
import java.sql.SQLException;
import java.util.Scanner;

/** See shop.py. */
public class Shop {
  static class OutOfStock extends Exception {
    OutOfStock(String message) {
      super(message);
    }
  }

  static void call(int depth, String status, String path) throws IOException {
    if (depth > 0) call(depth - 1, status, path);
    throw new IOException("Server returned HTTP response code: " + status + " for URL: http://bank/" + path);
  }

  static void charge(int depth, String cause, String customer, String number) throws Exception {
    if (depth > 0) charge(depth - 1, cause, customer, number);
    String name = customer.split(" ")[0];
    if (cause.equals("duplicate")) throw new SQLException("Key (address)=(" + customer + ") already exists.");
    if (cause.equals("stock")) throw new OutOfStock("item " + number + " for " + name + "@example.com");
    if (cause.equals("bug")) Integer.parseInt(customer);
    try {
      call(60, cause, name);
    } catch (IOException error) {
      throw new IllegalStateException("order " + number + " failed", error);
    }
  }

  public static void main(String[] args) throws Exception {
    for (Scanner lines = new Scanner(System.in); lines.hasNextLine();) {
      String[] order = lines.nextLine().split("\\|");
      try {
        charge(60 + Integer.parseInt(order[2]) % 7, order[0], order[1], order[2]);
      } catch (Exception error) {
        if (args.length > 0) throw error;
        error.printStackTrace(System.out);
        System.out.print('\0');
      }
    }
  }
}
