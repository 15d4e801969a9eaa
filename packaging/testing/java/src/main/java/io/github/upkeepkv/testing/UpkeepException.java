package io.github.upkeepkv.testing;

/** The cluster has not started, or has refused a command. */
public final class UpkeepException extends RuntimeException {
  private static final long serialVersionUID = 1;

  UpkeepException(String message, Throwable cause) {
    super(message, cause);
  }
}
