/** The dependencies of the CRD controller and finalizer. */
import type { Platform } from '../../lib/platform/platform.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { ReadSources } from '../cacher/fresh-objects.ts'
import type { KindRegistry } from '../kind-registry.ts'
import type { RegistryParts } from '../registry/registry-parts.ts'
import type { WebhookClient } from '../webhooks/webhook-client.ts'

export interface CustomResourceParts extends ReadSources {
  readonly platform: Pick<Platform, 'metrics' | 'clock' | 'log' | 'random'>
  readonly tasks: TaskGroup
  readonly kinds: KindRegistry
  readonly registry: RegistryParts
  readonly webhooks: Pick<WebhookClient, 'call'>
}
