/**
 * Records events under each pod's profile name. Explanations use separate recorders, so they cannot exhaust
 * the queue or rate limit of `Scheduled` and `FailedScheduling`.
 */
import type { Pod } from '../lib/api/persisted.ts'
import {
  type ComponentClient,
  type ClientPlatform,
  createEventRecorder,
  type EventRecorder,
  referenceTo,
} from '../lib/client/index.ts'
import { type SchedulerSettings, schedulerNameOf } from './configuration/settings.ts'
import { explanationReason } from './explanation.ts'
import type { SchedulingEventText } from './scheduler-api.ts'

interface Recorders {
  readonly component: string
  readonly outcomes: EventRecorder
  readonly explanations: EventRecorder
}

export class PodEvents {
  readonly #recorders: readonly Recorders[]

  constructor(platform: ClientPlatform, client: ComponentClient, { profiles }: SchedulerSettings) {
    const explaining = { ...platform, random: platform.random.fork('explanations') }
    this.#recorders = profiles.map(({ schedulerName: component }) => ({
      component,
      outcomes: createEventRecorder(platform, client, { component }),
      explanations: createEventRecorder(explaining, client, { component }),
    }))
  }

  record(pod: Pod, { type, reason, message, annotations }: SchedulingEventText): void {
    // A victim of preemption may belong to another scheduler.
    const own =
      this.#recorders.find(({ component }) => component === schedulerNameOf(pod)) ?? this.#recorders[0]
    const recorder = reason === explanationReason ? own?.explanations : own?.outcomes
    recorder?.eventFor(referenceTo(pod), type, reason, message, annotations)
  }

  async close(): Promise<void> {
    await Promise.all(
      this.#recorders.flatMap(({ outcomes, explanations }) => [outcomes.close(), explanations.close()]),
    )
  }
}
