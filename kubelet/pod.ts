/** A pod on this node. It always has a name and a uid, but a static pod has no resourceVersion. */
import type { Identified } from '../api/persisted.ts'
import type * as api from '../api/types.ts'

export type Pod = Identified<api.Pod>
