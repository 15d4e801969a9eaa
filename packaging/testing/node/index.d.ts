import { Verbs } from './verbs';

export type { Duration, Member } from './verbs';

/** The cluster has not started, or has refused a command. */
export class UpkeepError extends Error {}

/** The command is not possible with this cluster. withCluster then skips the test, or fails it under Jest. */
export class UnsupportedError extends UpkeepError {}

export interface LikeOption {
  /** With 'etcd', the members behave like etcd where it is harder on clients. */
  like?: 'etcd';
}

/** A client: its name, its endpoints, an object that has them, or the owner of a key, a lock or an election. */
export type Client = string | readonly string[] | { endpoints: readonly string[] } | { owner: string };

export interface MemberStatus {
  number: number;
  name: string;
  state: 'starting' | 'serving' | 'paused' | 'exited';
  cut: boolean;
  client_url: string;
  peer_url: string;
  data_dir: string;
  role?: 'leader' | 'follower' | 'learner' | 'no leader';
  revision?: number;
  db_size?: number;
  db_size_in_use?: number;
  alarms?: string[];
}

export interface Status {
  /** The time of the cluster, in the format of RFC 3339. */
  time: string;
  speed: number;
  held?: boolean;
  members: MemberStatus[];
}

/** A cluster of three members whose clock runs like real time. It ends with close, or with this process. */
export class Cluster extends Verbs {
  private constructor();
  /** Starts a cluster. flags are further flags of `upkeep local`, such as '--members=5'. */
  static start(flags?: readonly string[], options?: LikeOption): Promise<Cluster>;
  /** The addresses of the members themselves. They stay the same after reset. */
  readonly sharedEndpoints: string[];
  /** With --tls, the paths of the files for clients. */
  readonly tls?: { ca: string; cert: string; key: string };
  /** Whether close has been called. */
  readonly closed: boolean;
  /** Ends the cluster, and deletes its data. Unless check is false, it rejects if an expect or a fail was not met. */
  close(options?: { check?: boolean }): Promise<void>;
  /**
   * Returns endpoints for one client, as host:port. They are closed by reset. keep says which leases survive advance: those with an open
   * stream of renewals, which is the default, those that were renewed at least once, or all.
   */
  client(name?: string, options?: { keep?: 'streamed' | 'renewed' | 'granted' }): Promise<string[]>;
  /** Ends the connections of a client and the renewal of its leases. */
  crash(client: Client): Promise<string>;
  /** Lets the connections of a client hang until heal. */
  isolate(client: Client): Promise<string>;
  /** Ends the connections of a client, and refuses new ones until heal. */
  disconnect(client: Client): Promise<string>;
  /** Returns the time of the cluster and the state of each member. */
  status(): Promise<Status>;
}

/**
 * Returns a test for Jest, Vitest or node:test that calls body with an empty cluster, followed by the arguments of the runner. If the test
 * fails, its error shows the timeline of the cluster.
 */
export function withCluster<Args extends unknown[] = []>(
  body: (etcd: Cluster, ...args: Args) => unknown,
  options?: LikeOption & { flags?: readonly string[] },
): (...args: Args) => Promise<void>;
