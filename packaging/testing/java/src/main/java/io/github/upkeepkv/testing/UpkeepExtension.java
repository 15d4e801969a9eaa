package io.github.upkeepkv.testing;

import java.util.ArrayDeque;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.LifecycleMethodExecutionExceptionHandler;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.TestExecutionExceptionHandler;
import org.opentest4j.TestAbortedException;

/** Passes an empty {@link Cluster} to each test that has such a parameter. If the test fails, the timeline is attached to its exception. */
public final class UpkeepExtension
    implements ParameterResolver, AfterTestExecutionCallback, AfterEachCallback, TestExecutionExceptionHandler, LifecycleMethodExecutionExceptionHandler {
  /** Limits the clusters that no test uses, because each takes more than 100 MB. */
  private static final int MOST_IDLE = 3;

  /** The clusters that no test uses, in the order in which their tests have ended. It is its own lock. */
  private static final Queue<Idle> IDLE = new ArrayDeque<>();

  private record Idle(List<String> flags, Cluster cluster) {}

  private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(UpkeepExtension.class);

  /** A cluster in the store of a test. JUnit may close a bare cluster at the end of the test. */
  private record Lent(Cluster cluster) {}

  /** Carries the timeline into the report of a test. */
  private static final class Timeline extends Exception {
    private static final long serialVersionUID = 1;

    Timeline(String text) {
      super(text, null, false, false);
    }
  }

  private final String[] flags;

  /** Uses clusters of three members. */
  public UpkeepExtension() {
    this(new String[0]);
  }

  /** Uses clusters with further flags of {@code upkeep local}, such as "--members=5". */
  public UpkeepExtension(String... flags) {
    this.flags = flags.clone();
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == Cluster.class;
  }

  @Override
  public Cluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
    if (context.getTestMethod().isEmpty()) {
      throw new ParameterResolutionException("a Cluster belongs to one test; make it a parameter of the test or of a @BeforeEach method");
    }
    return context.getStore(NAMESPACE).getOrComputeIfAbsent(Lent.class, key -> new Lent(take()), Lent.class).cluster();
  }

  @Override
  public void handleTestExecutionException(ExtensionContext context, Throwable thrown) throws Throwable {
    throw thrown instanceof UpkeepException e && e.isUnsupported() ? new TestAbortedException(e.getMessage(), e) : thrown;
  }

  @Override
  public void handleBeforeEachMethodExecutionException(ExtensionContext context, Throwable thrown) throws Throwable {
    handleTestExecutionException(context, thrown);
  }

  @Override
  public void afterTestExecution(ExtensionContext context) {
    Lent lent = context.getStore(NAMESPACE).get(Lent.class, Lent.class);
    // A cluster that the test has closed has had its check.
    if (lent != null && !lent.cluster().isClosed() && context.getExecutionException().isEmpty()) {
      lent.cluster().check();
    }
  }

  @Override
  public void afterEach(ExtensionContext context) {
    Lent lent = context.getStore(NAMESPACE).remove(Lent.class, Lent.class);
    if (lent == null || !lent.cluster().isAlive()) {
      return;
    }
    String name = context.getRequiredTestClass().getSimpleName() + "." + context.getRequiredTestMethod().getName();
    context.getExecutionException()
        .filter(failure -> !(failure instanceof TestAbortedException))
        .ifPresent(failure -> failure.addSuppressed(new Timeline(lent.cluster().timeline(Option.name(name)))));
    giveBack(lent.cluster());
  }

  private Cluster take() {
    Optional<Idle> found;
    synchronized (IDLE) {
      found = IDLE.stream().filter(idle -> idle.flags().equals(List.of(flags))).findFirst();
      found.ifPresent(IDLE::remove);
    }
    if (found.isEmpty()) {
      return Cluster.launch(flags);
    }
    Cluster cluster = found.get().cluster();
    cluster.reset();
    return cluster;
  }

  private void giveBack(Cluster cluster) {
    Idle oldest;
    synchronized (IDLE) {
      IDLE.add(new Idle(List.of(flags), cluster));
      oldest = IDLE.size() > MOST_IDLE ? IDLE.remove() : null;
    }
    if (oldest != null) {
      oldest.cluster().end();
    }
  }
}
