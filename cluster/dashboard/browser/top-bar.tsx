/** The sticky header: quorum status, the linearizability indicator and global actions. */
import type { ComponentChildren, VNode } from 'preact'
import { clockTime, quorumPhrase, verdictPhrase } from '../phrases.ts'
import type { DashboardFrame, StreamHello } from '../protocol.ts'
import type { SendCommand } from './actions.tsx'
import { StatusBadge } from './parts.tsx'
import type { DashboardPlayback } from './playback.ts'

const verdictExplanation =
  'Test clients read and write through all members. Linearizable means that a single machine could have returned the same results.'

export function TopBar(props: {
  readonly hello: StreamHello
  readonly frame: DashboardFrame
  readonly playback: DashboardPlayback
  readonly send: SendCommand
  readonly hasTour: boolean
  readonly children: ComponentChildren
  readonly show: (guide: 'tour' | 'keys') => void
}): VNode {
  const { hello, frame, playback, send, show } = props
  return (
    <header class="top-bar">
      <h1 title={`Skedia ${hello.version}`}>
        <svg viewBox="0 0 24 24" aria-hidden="true">
          <circle cx="12" cy="6" r="5" />
          <circle cx="5" cy="18" r="4" />
          <circle cx="19" cy="18" r="4" />
        </svg>
        Skedia {hello.cluster !== 'skedia' && <small>{hello.cluster}</small>}
      </h1>
      <p id="quorum" class="pill">
        <StatusBadge {...quorumPhrase(frame)} />
      </p>
      <p id="lamp" class="pill" title={frame.verdict.violation ?? verdictExplanation}>
        <StatusBadge {...verdictPhrase(frame)} />
      </p>
      {playback.isBeforeFrames && (
        <p class="pill">
          <StatusBadge tone="warn" text="The panels show the present" />
        </p>
      )}
      <nav>
        {props.hasTour && (
          <button class="quiet" onClick={() => show('tour')}>
            Take the tour
          </button>
        )}
        <button class="quiet wide-only" onClick={() => show('keys')}>
          Shortcuts
        </button>
        <button class="quiet" aria-label="Switch between light and dark" onClick={switchTheme}>
          ◐
        </button>
        {playback.isLive ? (
          <button
            class={frame.faults.length > 0 ? 'primary' : ''}
            onClick={() => send({ action: 'heal-all' })}
          >
            Heal everything
          </button>
        ) : (
          <button class="primary" onClick={playback.goLive}>
            {clockTime(playback.player.step?.atMs ?? frame.atMs)} · back to live
          </button>
        )}
      </nav>
      {props.children}
    </header>
  )
}

function switchTheme(): void {
  const { style } = document.documentElement
  const opposite = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark'
  style.colorScheme = style.colorScheme === '' ? opposite : ''
}
