/** The panel of the player. */
import type { VNode } from 'preact'
import { useContext, useEffect } from 'preact/hooks'
import { TracePlayer } from '../../../lib/trace/browser/player.tsx'
import { HostContext } from './host.ts'
import { Card } from './parts.tsx'
import type { DashboardPlayback } from './playback.ts'

export function TimelinePanel({
  playback: { player, toggle },
}: {
  readonly playback: DashboardPlayback
}): VNode {
  const { isSimulated } = useContext(HostContext)
  const isAtStep = Number.isInteger(player.index)
  useEffect(() => {
    if (isAtStep) document.getElementById('timeline')?.scrollIntoView()
  }, [isAtStep])
  return (
    <Card
      id="timeline"
      title="Timeline"
      hint={
        isSimulated
          ? 'Select a failover to go through its election, message by message'
          : 'Elections are recorded even while this page is closed'
      }
      tools={<button onClick={toggle}>{player.isFollowing ? 'Freeze' : 'Go live'}</button>}
    >
      <TracePlayer player={player} />
    </Card>
  )
}
