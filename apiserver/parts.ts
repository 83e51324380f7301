/** What the parts of one apiserver share. Built once in `server`; no part keeps module state. */
import type { HttpClient } from '../platform/network.ts'
import type { Platform } from '../platform/platform.ts'
import type { TaskGroup } from '../platform/tasks.ts'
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
  readonly tasks: TaskGroup
  /** What is served now, custom resources included. */
  readonly kinds: KindRegistry
  readonly customResources: CustomResources
  readonly store: StoreClient
  readonly storage: ObjectStorage
  readonly kmsPlugins: readonly Kms[]
  readonly revisions: RevisionReader
  readonly pacer: Pacer
  readonly cachers: CacherSet
  readonly registry: RegistryParts
  /** Speaks TLS to kubelets. */
  readonly kubelets: HttpClient
  /** Asks the webhooks of the API's objects. */
  readonly webhooks: WebhookClient
  /** Speaks plain HTTP to pods, for `proxy`. */
  readonly plain: HttpClient
  /** Other servers that answer for group versions of their own. */
  readonly aggregator: Aggregator
  /** Issues tokens of ServiceAccounts. */
  readonly tokens: ServiceAccountTokens
  /** Knows callers, by tokens of every kind among others. */
  readonly authentication: AuthenticatorParts
  readonly rbac: RbacAuthorizer
  readonly authorizer: Authorizer
  readonly readiness: Readiness
  readonly health: HealthRecord
}

/** What `/readyz` tells. */
export interface Readiness {
  /** Bootstrap objects are written and checked. */
  isBootstrapped: boolean
  isShuttingDown: boolean
}
