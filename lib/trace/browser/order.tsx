/** The longest valid order of the operations, the model's state after each, and why the order ends. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { callStep } from '../steps.ts'
import { counted } from '../wording.ts'
import type { PlayerState } from './player-state.ts'

export function Order({ player }: { readonly player: PlayerState }): VNode | null {
  const {
    points,
    trace: { linearization, calls },
  } = player
  const [count, setCount] = useState(player.trace.events.length > 0 ? 2 : 8)
  if (linearization === undefined) return null
  const shown = shownIndexes(points, count)
  const operation = (id: number) => {
    const step = calls[id] && callStep(calls[id], id)
    return (
      <button class="anchor" onClick={() => player.select(step)}>
        {step?.text}
      </button>
    )
  }
  return (
    <section class="order" aria-label="Longest valid order">
      <h3>The longest valid order has {counted(points.length, 'operation')}</h3>
      <table>
        <thead>
          <tr>
            <th />
            <th>operation</th>
            <th>model's state</th>
          </tr>
        </thead>
        <tbody>
          <tr>
            <td />
            <td class="hint">at first</td>
            <td>{linearization.initialState}</td>
          </tr>
          {shown.map((index, at) => {
            const point = points[index]
            const skipped = index - (shown[at - 1] ?? -1) - 1
            return [
              skipped > 0 && (
                <tr>
                  <td>⋯</td>
                  <td colSpan={2}>
                    <button class="anchor hint" onClick={() => setCount(4 * count)}>
                      {skipped.toLocaleString('en')} omitted; show more
                    </button>
                  </td>
                </tr>
              ),
              point && (
                <tr>
                  <td>◆</td>
                  <td>{operation(point.call)}</td>
                  <td class={point.isChange ? '' : 'same'}>{point.state}</td>
                </tr>
              ),
            ]
          })}
          <tr class="stuck">
            <td>✗</td>
            <td colSpan={2}>
              {operation(linearization.stuck)}
              <p>{linearization.reason}</p>
            </td>
          </tr>
        </tbody>
      </table>
    </section>
  )
}

/** The last `count` operations, and the last two changes of the state however old they are. */
function shownIndexes(points: PlayerState['points'], count: number): readonly number[] {
  const indexes = [...points.keys()]
  const changes = indexes.filter((index) => points[index]?.isChange).slice(-2)
  return [...new Set([...changes, ...indexes.slice(-count)])].sort((a, b) => a - b)
}
