/** What runs the cluster that the dashboard shows: a supervisor, or the playground's simulation. */
import { createContext, type VNode } from 'preact'
import type { KeyBindings } from '../../../lib/trace/browser/keys.ts'
import type { Trace } from '../../../lib/trace/trace.ts'
import type { DashboardCommand, Details, ObjectRow } from '../protocol.ts'
import { supervisorHost } from './connection.ts'

export interface DashboardHost {
  /** @throws Error with the reason for a refusal */
  send(command: DashboardCommand): Promise<void>
  fetchTrace(signal: AbortSignal): Promise<Trace>
  /** @throws Error if the subject no longer exists */
  fetchDetails(
    subject: { readonly uid: string } | { readonly process: string },
    signal: AbortSignal,
  ): Promise<Details>
  /** The cluster is simulated in this page, so there is no kubectl and no terminal. */
  readonly isSimulated: boolean
}

export const HostContext = createContext<DashboardHost>(supervisorHost)

/** What the playground adds to the dashboard. */
export interface Additions {
  /** A second row of the header. `shownMs` is the past moment that the user has selected, if any. */
  readonly controls: (shownMs: number | undefined, goLive: () => void) => VNode
  /** Goes above the panels. */
  readonly guide: VNode
  /** Goes into the dialog of an object. */
  readonly objectTools: (row: ObjectRow) => VNode
  /** These replace the dashboard's own keys. */
  readonly keys: KeyBindings
  readonly keyExplanations: readonly (readonly [keys: string, text: string])[]
  readonly isPaused: boolean
}
