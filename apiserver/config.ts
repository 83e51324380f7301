/** What an apiserver is started with, and what it gives back. */
import type { Address, HttpResponse, TlsIdentity } from '../platform/network.ts'
import type { Component } from '../platform/platform.ts'
import type { AdmissionOptions } from './admission/admission-options.ts'
import type { AuthenticationOptions } from './authn/catalog.ts'
import type { AuthorizerConfig } from './authz/catalog.ts'
import type { AuditLogOptions } from './audit/log-sink.ts'
import type { AuditPolicy } from './audit/policy.ts'
import type { AuditWebhookOptions } from './audit/webhook-sink.ts'
import type { User } from './authn/user.ts'
import type { EncryptionRule } from './storage/encryption-configuration.ts'
import type { DescriptionTable } from './openapi/descriptions.ts'
import type { StoreClient } from '../store/client/store-client.ts'

export interface ServiceAccountKey {
  /** PEM; signs new tokens. */
  readonly privateKey: string
  /** PEM; all are accepted. */
  readonly publicKeys: readonly string[]
}

/** Seats for requests under way; the priority levels share the sum of both. */
export interface FlowLimits {
  readonly readsMax: number
  readonly writesMax: number
}

/** A request as it can be copied to another thread. */
export interface SideRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly user: User
}

export interface SideResponse {
  readonly status: number
  readonly headers: HttpResponse['headers']
  readonly body: Uint8Array | undefined
  readonly warnings: readonly string[]
  readonly annotations: Readonly<Record<string, string>>
}

/** Serves what would hold the event loop for long: `side-server.ts`, on another thread. */
export interface SideServer {
  /** Undefined: it does not know the resource, or not yet. Aborting ends the wait, not always the work. */
  serve(request: SideRequest, signal: AbortSignal): Promise<SideResponse | undefined>
  close(): Promise<void>
}

/** What is written down of requests, and where. */
export interface AuditOptions {
  readonly policy: AuditPolicy
  readonly log?: AuditLogOptions | undefined
  readonly webhook?: AuditWebhookOptions | undefined
}

export interface ApiserverConfig {
  /** Names this replica: `a1`. */
  readonly name: string
  readonly bindAddresses: readonly Address[]
  /** Where pods reach this replica: the endpoint of Service `kubernetes`. */
  readonly advertiseAddress: Address
  /** The server's certificate, and the authority that client certificates come from. */
  readonly tls: TlsIdentity
  /** PEM of the authority of client certificates, as given to pods (`kube-root-ca.crt`). */
  readonly clientCa: string
  readonly store: StoreClient
  readonly serviceAccountKey: ServiceAccountKey
  readonly serviceAccountIssuer: string
  /** Whether the tokens that pods get by default stay valid for a year. Default: true. */
  readonly extendsTokenExpiration?: boolean
  /** For whom tokens are that name nobody; default: the issuer. */
  readonly apiAudiences?: readonly string[] | undefined
  /** How the apiserver presents itself to kubelets. */
  readonly kubeletClientTls: TlsIdentity
  /** Node address types for reaching kubelets, in order of preference. */
  readonly kubeletAddressTypes?: readonly string[] | undefined
  /** Inclusive. Defaults to 30000-32767. */
  readonly nodePortRange?: { readonly min: number; readonly max: number } | undefined
  /** Virtual addresses of Services: `10.96.0.0/16`; for two IP families `10.96.0.0/16,fd00:96::/108`. */
  readonly serviceCidr: string
  /** The front proxy's certificate towards aggregated API servers; without it they know no user. */
  readonly proxyClientTls?: Partial<TlsIdentity> | undefined
  /** What fields are for, for `kubectl explain`; read when first asked for. */
  readonly descriptions?: () => DescriptionTable
  readonly clusterDomain: string
  /** Further ways to know callers; certificates and ServiceAccount tokens are always known. */
  readonly authentication?: AuthenticationOptions | undefined
  /** Default: Node, RBAC. */
  readonly authorization?: readonly AuthorizerConfig[] | undefined
  /** Which objects are encrypted in the store; default: none. */
  readonly encryption?: readonly EncryptionRule[] | undefined
  readonly admission?: AdmissionOptions | undefined
  readonly flowLimits?: FlowLimits
  readonly audit?: AuditOptions | undefined
  /** Without one all requests are served in place. */
  readonly side?: SideServer
  readonly requestTimeoutMs?: number
  readonly compactionIntervalMs?: number
}

export interface Apiserver extends Component {
  /** Where it listens, one per bind address. */
  readonly addresses: readonly Address[]
  /** True once `/readyz` says ok. */
  isReady(): boolean
  /** True while requests arrive faster than they are served. */
  isOverloaded(): boolean
}
