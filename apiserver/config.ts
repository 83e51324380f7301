/** The API server's configuration, and the handle to a running server. */
import type { Features, Switches } from '../lib/api/features.ts'
import type { Address, HttpResponse, TlsIdentity } from '../lib/platform/network.ts'
import type { Component } from '../lib/platform/platform.ts'
import type { AdmissionOptions } from './admission/admission-options.ts'
import type { AuthenticationOptions } from './authn/catalog.ts'
import type { AuthorizerConfig } from './authz/catalog.ts'
import type { AuditLogOptions } from './audit/log-sink.ts'
import type { AuditPolicy } from './audit/policy.ts'
import type { AuditWebhookOptions } from './audit/webhook-sink.ts'
import type { CacheLimits } from './cacher/cache-limits.ts'
import type { User } from './authn/user.ts'
import type { EncryptionRule } from './storage/encryption-configuration.ts'
import type { DescriptionTable } from './openapi/descriptions.ts'
import type { StoreClient } from '../store/client/store-client.ts'

export interface ServiceAccountKey {
  /** PEM; signs new tokens. */
  readonly privateKey: string
  /** PEM; used to verify tokens. */
  readonly publicKeys: readonly string[]
}

/** In-flight request limits. Their sum is divided among the priority levels. */
export interface FlowLimits {
  readonly readsMax: number
  readonly writesMax: number
}

/** A request in a form that can be sent to a worker thread. */
export interface SideRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly user: User
  /** Only converts `body` from JSON to YAML. */
  readonly isConversion?: boolean
}

export interface SideResponse {
  readonly status: number
  readonly headers: HttpResponse['headers']
  readonly body: Uint8Array | undefined
  readonly warnings: readonly string[]
  readonly annotations: Readonly<Record<string, string>>
}

/** Serves expensive requests on a worker thread. See `side-server.ts`. */
export interface SideServer {
  /** Returns undefined for an unknown resource. Aborting stops the wait but may not cancel the work. */
  serve(request: SideRequest, signal: AbortSignal): Promise<SideResponse | undefined>
  close(): Promise<void>
}

/** The audit policy and backends. */
export interface AuditOptions {
  readonly policy: AuditPolicy
  readonly log?: AuditLogOptions | undefined
  readonly webhook?: AuditWebhookOptions | undefined
}

export interface ApiserverConfig {
  /** The replica's name, such as `a1`. */
  readonly name: string
  /** Default: `defaultFeatures`. */
  readonly features?: Features | undefined
  /** The command line, for `/flagz`. */
  readonly args?: readonly string[] | undefined
  /** Prerelease API versions to serve or not; see `servedKinds`. */
  readonly runtimeConfig?: Switches | undefined
  readonly bindAddresses: readonly Address[]
  /** The address published as an endpoint of the `kubernetes` Service. */
  readonly advertiseAddress: Address
  /** Published in place of `advertiseAddress`, to which the network must translate it. */
  readonly advertiseAlias?: Address | undefined
  /** The serving certificate and the client CA. */
  readonly tls: TlsIdentity
  readonly store: StoreClient
  /** The keys of ServiceAccount tokens, or the Unix socket of a service that holds them. */
  readonly serviceAccountKey: ServiceAccountKey | { readonly signerSocket: string }
  readonly serviceAccountIssuer: string
  /** Whether the tokens that pods get by default stay valid for a year. Default: true. */
  readonly extendsTokenExpiration?: boolean
  /** The default token audiences. Defaults to the issuer. */
  readonly apiAudiences?: readonly string[] | undefined
  /** The client credentials for connections to kubelets. */
  readonly kubeletClientTls: TlsIdentity
  /** Node address types for reaching kubelets, in order of preference. */
  readonly kubeletAddressTypes?: readonly string[] | undefined
  /** Inclusive. Defaults to 30000-32767. */
  readonly nodePortRange?: { readonly min: number; readonly max: number } | undefined
  /** The cluster IP range, such as `10.96.0.0/16`, or `10.96.0.0/16,fd00:96::/108` for dual-stack. */
  readonly serviceCidr: string
  /** The front proxy client certificate, which extension servers require to trust the forwarded user. */
  readonly proxyClientTls?: Partial<TlsIdentity> | undefined
  /** Field descriptions for `kubectl explain`, loaded on first use. */
  readonly descriptions?: () => DescriptionTable
  readonly clusterDomain: string
  /** Additional authenticators. Client certificates and ServiceAccount tokens are always enabled. */
  readonly authentication?: AuthenticationOptions | undefined
  /** Default: Node, RBAC. */
  readonly authorization?: readonly AuthorizerConfig[] | undefined
  /** Which objects are encrypted in the store; default: none. */
  readonly encryption?: readonly EncryptionRule[] | undefined
  readonly admission?: AdmissionOptions | undefined
  readonly flowLimits?: FlowLimits
  readonly cacheLimits?: CacheLimits
  readonly audit?: AuditOptions | undefined
  /** If unset, all requests are served on the main thread. */
  readonly side?: SideServer
  /** Holds back `/healthz` and `/readyz` for other components in the same process. */
  readonly areAdditionsReady?: () => boolean
  readonly requestTimeoutMs?: number
  readonly compactionIntervalMs?: number
}

export interface Apiserver extends Component {
  /** The listening addresses, one per bind address. */
  readonly addresses: readonly Address[]
  /** Whether `/readyz` passes. */
  isReady(): boolean
  /** Why the apiserver cannot serve although it is running, or undefined if it can. */
  stall(): string | undefined
  /** True while requests arrive faster than they are served. */
  isOverloaded(): boolean
}
