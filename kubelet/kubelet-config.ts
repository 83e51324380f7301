/** The kubelet's configuration. */
import type { Features } from '../lib/api/features.ts'
import type { ComponentClient, EventCorrelator, Informers } from '../lib/client/index.ts'
import type { Semaphore } from '../lib/platform/async/semaphore.ts'
import type { Address, TlsIdentity } from '../lib/platform/network.ts'
import type { CredentialProviders } from './images/credential-providers.ts'
import type { RootCaReads } from './volumes/config-map-reader.ts'

export const samplingPeriodMsDefault = 10_000

/** What several nodes share if they run in one process. */
export interface SharedByNodes {
  /** For the Services. Their creator starts and stops them. */
  readonly informers: Informers
  readonly eventCorrelator: EventCorrelator
  readonly rootCaReads: RootCaReads
  /** Limits the Lease renewals in flight. */
  readonly renewals: Semaphore
}

export interface KubeletConfig {
  readonly nodeName: string
  readonly client: ComponentClient
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /** A new pod's Pending status is delayed, so that a pod that starts sooner costs one write. Default: 0. */
  readonly pendingStatusDelayMs?: number | undefined
  /** How often each pod is synced and its volumes are refreshed. Default: one minute. */
  readonly syncPeriodMs?: number | undefined
  /** How often the kubelet samples the machine's usage and computes the Node's status. Default: 10 s. */
  readonly samplingPeriodMs?: number | undefined
  /** Leaves projected ServiceAccount tokens empty, for a node whose pods run no process. */
  readonly skipsTokens?: boolean | undefined
  /**
   * Releases the workers of ready pods that have no probe and no volume to refresh, which are then not synced
   * periodically. This suits only a node whose pods run no process and get no tokens.
   */
  readonly parksPlainPods?: boolean | undefined
  readonly shared?: SharedByNodes | undefined
  /** The kubelet's state directory. */
  readonly rootDir: string
  /** The node's IP: its InternalIP, its pods' hostIP, where the kubelet's server listens. */
  readonly address: string
  /** The secondary IP of a dual-stack node. */
  readonly otherAddress?: string | undefined
  /** Usually 10250. 0 picks a free port, and undefined disables the server. */
  readonly port: number | undefined
  /** One CIDR per IP family, comma-separated. */
  readonly podCidr: string
  readonly clusterDns?: readonly string[] | undefined
  readonly clusterDomain?: string | undefined
  /**
   * Where Skedia's proxy reports the NetworkPolicies that it enforces. Without it, pods do not wait for them.
   */
  readonly networkPolicyAddress?: Address | undefined
  /** The serving certificate, and the CA for client certificates. */
  readonly serverTls: TlsIdentity
  readonly nodeLabels?: Readonly<Record<string, string>> | undefined
  readonly registerWithTaints?:
    | readonly { readonly key: string; readonly value?: string; readonly effect: string }[]
    | undefined
  /** Overrides the detected capacity: `cpu`, `memory`, `ephemeral-storage`, `pods`. */
  readonly capacity?: Readonly<Record<string, string>> | undefined
  /** The value of `--eviction-hard`. Defaults to Kubernetes' thresholds. */
  readonly evictionHard?: string | undefined
  /** A static pod manifest, or a directory of them. */
  readonly podManifestPath?: string | undefined
  /** A JSON file of `HostProcess` entries, which this node publishes as mirror pods. */
  readonly hostProcessesFile?: string | undefined
  /** Sysctl names, or prefixes that end in `*`. */
  readonly allowedUnsafeSysctls?: readonly string[] | undefined
  readonly maxPods?: number | undefined
  readonly podPidsLimit?: number | undefined
  /** The period of CPU limits. Default: 100 ms. */
  readonly cpuPeriodUs?: number | undefined
  /** The longest delay before a crashed container restarts. Default: five minutes. */
  readonly restartDelayMsMax?: number | undefined
  /** Lets any pod use an image that is present, although it was pulled with another pod's credentials. */
  readonly sharesPrivateImages?: boolean | undefined
  readonly credentialProviders?: CredentialProviders | undefined
  /** The command line, for `/flagz`. */
  readonly args?: readonly string[] | undefined
}
