/** The dependencies shared within one API server, built in `server.ts`. */
import type { Features } from '../lib/api/features.ts'
import type { HttpClient } from '../lib/platform/network.ts'
import type { Platform } from '../lib/platform/platform.ts'
import type { TaskGroup } from '../lib/platform/async/tasks.ts'
import type { StoreClient } from '../store/client/store-client.ts'
import type { Aggregator } from './aggregation/aggregator.ts'
import type { AuthenticatorParts } from './authn/authenticator.ts'
import type { ServiceAccountTokens } from './authn/service-account-tokens.ts'
import type { Authorizer } from './authz/authorizer.ts'
import type { RbacAuthorizer } from './authz/rbac.ts'
import type { CacherSet } from './cacher/cacher-set.ts'
import type { ApiserverConfig } from './config.ts'
import type { CustomResources } from './custom-resources/custom-resources.ts'
import type { HealthRecord } from './endpoints/health-record.ts'
import type { KindRegistry } from './kind-registry.ts'
import type { Pacer } from './pipeline/fairness/pacer.ts'
import type { RegistryParts } from './registry/registry-parts.ts'
import type { Kms } from './storage/kms.ts'
import type { ObjectStorage } from './storage/object-storage.ts'
import type { RevisionReader } from './storage/revision-reader.ts'
import type { WebhookClient } from './webhooks/webhook-client.ts'

export interface Parts {
  readonly platform: Platform
  readonly config: ApiserverConfig
  readonly features: Features
  readonly tasks: TaskGroup
  /** The served kinds, including custom resources. */
  readonly kinds: KindRegistry
  readonly customResources: CustomResources
  readonly store: StoreClient
  readonly storage: ObjectStorage
  readonly kmsPlugins: readonly Kms[]
  readonly revisions: RevisionReader
  readonly pacer: Pacer
  readonly cachers: CacherSet
  readonly registry: RegistryParts
  /** The TLS client for kubelets. */
  readonly kubelets: HttpClient
  /** The client for admission and conversion webhooks. */
  readonly webhooks: WebhookClient
  /** The client that the `proxy` subresource uses to reach pods. */
  readonly proxyClient: HttpClient
  readonly aggregator: Aggregator
  readonly tokens: ServiceAccountTokens
  readonly authentication: AuthenticatorParts
  readonly rbac: RbacAuthorizer
  readonly authorizer: Authorizer
  readonly readiness: ApiserverReadiness
  /** Whether all running apiservers can fence a leader's writes, according to their identity Leases. */
  readonly peers: { canAllFence: boolean }
  readonly health: HealthRecord
}

/** The state reported by `/readyz`. */
export interface ApiserverReadiness {
  /** Bootstrap objects are written and checked. */
  isBootstrapped: boolean
  isShuttingDown: boolean
}
