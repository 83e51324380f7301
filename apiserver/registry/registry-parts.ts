/** The dependencies of the registry. */
import type { Features } from '../../lib/api/features.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Random } from '../../lib/platform/random.ts'
import type { Admission } from '../admission/plugin.ts'
import type { CacherSet } from '../cacher/cacher-set.ts'
import type { EventLeases } from '../storage/event-leases.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { ResourceHooks } from './hooks.ts'

export interface RegistryParts {
  readonly features: Features
  readonly clock: Clock
  readonly random: Random
  readonly storage: ObjectStorage
  readonly cachers: Pick<CacherSet, 'peek'>
  readonly leases: EventLeases
  readonly admission: Admission
  readonly hooks: ResourceHooks
}
