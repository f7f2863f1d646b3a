import java.io.PrintWriter;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** Runs the one test of a class twice in a row. */
public class RunTwice {
    public static void main(String[] arguments) {
        var request = LauncherDiscoveryRequestBuilder.request().selectors(DiscoverySelectors.selectClass(arguments[0])).build();
        long passed = 0;
        for (int run = 0; run < 2; run++) {
            var listener = new SummaryGeneratingListener();
            LauncherFactory.create().execute(request, listener);
            listener.getSummary().printFailuresTo(new PrintWriter(System.out));
            passed += listener.getSummary().getTestsSucceededCount();
        }
        System.exit(passed == 2 ? 0 : 1);
    }
}
