package io.github.upkeepkv.testing;

/** The cluster has not started, or has refused a command. */
public final class UpkeepException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final boolean unsupported;

  UpkeepException(String message, Throwable cause) {
    super(message, cause);
    unsupported = false;
  }

  UpkeepException(String message, boolean unsupported) {
    super(message);
    this.unsupported = unsupported;
  }

  /** Reports whether the command is not possible with this cluster, for example on processes of etcd. The extension then skips the test. */
  public boolean isUnsupported() {
    return unsupported;
  }
}
