// Lists ADDRESS: answers each line of its input with the numbers of the cluster's groups and transactional ids.

import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TransactionListing;

public class Lists {
    public static void main(String[] args) throws InterruptedException {
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
            for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
                try {
                    int groups = admin.listGroups().all().get().size();
                    var ids = admin.listTransactions().all().get().stream().map(TransactionListing::transactionalId);
                    System.out.println(groups + " groups, " + ids.distinct().count() + " transactions");
                } catch (ExecutionException error) {
                    System.out.println(error);
                }
            }
        }
    }
}
