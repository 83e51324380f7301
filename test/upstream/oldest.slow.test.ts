/** A cluster of Skedia 0.3.0 must go on answering as it did, which was like kube-apiserver 1.33.4. */
import t from 'tap'
import { oldestVersion } from '../../lib/api/features.ts'
import { replayConformance } from './replay.conformance.ts'
import { comparedFeaturesOf } from './servers.ts'

replayConformance(t, comparedFeaturesOf(oldestVersion, true))
