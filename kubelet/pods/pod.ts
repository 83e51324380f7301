/** A pod on this node. It always has a name and a uid, but a static pod has no resourceVersion. */
import type { Identified } from '../../lib/api/persisted.ts'
import type * as api from '../../lib/api/types.ts'

export type Pod = Identified<api.Pod>
