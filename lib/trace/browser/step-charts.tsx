/** One chart for each step of an application's test: the lives of its pods above the requests that failed. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ClientLane, OpenSpan, PodLife, StepChart } from '../step-chart.ts'
import type { TimeSpan } from '../trace.ts'
import { clipped, counted, describeDuration } from '../wording.ts'
import { Bar, characterWidth, type TimeScale, scaleOf } from './scale.tsx'

const tones = { held: 'good', violated: 'bad', unknown: 'warn' } as const
const marks = { held: '✓', violated: '✗', unknown: '?' } as const
const nameWidth = 210
const plotWidth = 1000
const axisHeight = 22
const podHeight = 58
const clientHeight = 22
/** The chart begins a little before its step, to show the state at the start of the step. */
const leadShare = 0.05
const tickCountMax = 12
const tickStepsMs = [500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 300_000]

export function StepCharts({ steps }: { readonly steps: readonly StepChart[] }): VNode | null {
  const first =
    steps.find(({ result }) => result === 'violated') ?? steps.find(({ result }) => result === 'unknown')
  const [step, setStep] = useState(first ?? steps[0])
  if (step === undefined) return null
  return (
    <section id="steps-of-test" class="panel">
      <nav aria-label="Steps">
        {steps.map((one) => (
          <button class={tones[one.result]} aria-pressed={one === step} onClick={() => setStep(one)}>
            <b>{marks[one.result]}</b> {one.label}
          </button>
        ))}
      </nav>
      <h2>
        Step {step.label} <span class="hint">{step.summary}</span>
      </h2>
      {step.problems.map((problem) => (
        <p class={`problem ${tones[step.result]}`}>{problem}</p>
      ))}
      {step.causes.map(({ evidence, remedy }) => (
        <div class={`cause ${step.result === 'violated' ? 'bad' : 'warn'}`}>
          <p>
            <b>{step.result === 'violated' ? 'The cause.' : 'A weakness.'}</b> {evidence}
          </p>
          <p>
            <b>The remedy.</b> {remedy}
          </p>
        </div>
      ))}
      <Chart step={step} />
      <p class="hint">
        The line under a pod shows when the API listed it as a ready endpoint. Its dotted part is the endpoint
        lag of {describeDuration(step.endpointLagMs)}, during which the proxies still used the pod. An exit is
        drawn when the kubelet reported it.
      </p>
    </section>
  )
}

function Chart({ step }: { readonly step: StepChart }): VNode {
  const lengthMs = step.endMs - step.startMs
  const scale = scaleOf({ startMs: step.startMs - leadShare * lengthMs, endMs: step.endMs }, plotWidth)
  const clientsY = axisHeight + step.pods.length * podHeight + 8
  const height = clientsY + step.clients.length * clientHeight
  const tickMs = tickStepsMs.find((ms) => lengthMs / ms <= tickCountMax) ?? lengthMs
  const ticks = Array.from({ length: Math.floor(lengthMs / tickMs) + 1 }, (_, index) => index * tickMs)
  return (
    <svg
      viewBox={`${-nameWidth} 0 ${nameWidth + plotWidth + 30} ${height}`}
      role="img"
      aria-label={`The pods and clients during step ${step.label}`}
    >
      {step.starved.map((span) => (
        <Bar
          scale={scale}
          span={span}
          y={height / 2}
          height={height}
          class="starved"
          labels={['the machine was starved of CPU', 'starved']}
        />
      ))}
      {ticks.map((ms) => (
        <g class="tick" transform={`translate(${scale.x(step.startMs + ms)})`}>
          <path d={`M0 16V${height}`} />
          <text y={8}>{ms / 1000} s</text>
        </g>
      ))}
      {step.pods.map((pod, index) => (
        <PodRow pod={pod} step={step} scale={scale} y={axisHeight + index * podHeight + 22} />
      ))}
      {step.clients.map((client, index) => (
        <ClientRow client={client} scale={scale} y={clientsY + index * clientHeight + clientHeight / 2} />
      ))}
    </svg>
  )
}

function PodRow(props: {
  readonly pod: PodLife
  readonly step: StepChart
  readonly scale: TimeScale
  readonly y: number
}): VNode {
  const { pod, step, scale, y } = props
  const { createdMs, goneMs = step.endMs, deletedMs = goneMs } = pod
  const closed = ({ startMs, endMs = step.endMs }: OpenSpan, limitMs = Infinity): TimeSpan => ({
    startMs,
    endMs: Math.min(endMs, limitMs),
  })
  const signalMs = Math.min(goneMs, ...pod.containers.map((one) => one.signalMs ?? Infinity))
  const bar = (span: TimeSpan, name: string, ...labels: readonly string[]) =>
    span.endMs > span.startMs && (
      <Bar scale={scale} span={span} y={y} height={16} class={name} labels={labels} />
    )
  const line = (span: TimeSpan, name: string, label: string) => (
    <Bar scale={scale} span={span} y={y + 12} height={3} class={name} labels={[label]} />
  )
  const hook = pod.hookFailure === undefined ? 'preStop' : 'preStop failed'
  return (
    <g data-pod={pod.name}>
      <text class="lane" x={-8} y={y}>
        <title>{`${pod.name} on ${pod.node ?? 'no node'}`}</title>
        {clipped(pod.name, 24)} {createdMs > step.startMs ? '(new)' : ''}
      </text>
      {bar({ startMs: createdMs, endMs: deletedMs }, 'unready', 'not ready')}
      {pod.ready.map((span) => bar(closed(span, deletedMs), 'ready', 'Ready'))}
      {bar({ startMs: deletedMs, endMs: goneMs }, 'stopping', '')}
      {pod.hasPreStop && bar({ startMs: deletedMs, endMs: signalMs }, 'hook', hook)}
      {pod.endpoints.map((span) =>
        line(closed(span), 'endpoint', `an endpoint of the Service ${span.service}`),
      )}
      {pod.endpoints.map(
        ({ endMs }) =>
          endMs !== undefined &&
          scale.shows(endMs) && (
            <path class="lag" d={`M${scale.x(endMs)} ${y + 12}H${scale.x(endMs + step.endpointLagMs)}`} />
          ),
      )}
      {pod.primary.map((span) => (
        <Bar scale={scale} span={closed(span)} y={y + 22} height={12} class="primary" labels={['primary']} />
      ))}
      <Moments pod={pod} scale={scale} y={y} />
    </g>
  )
}

/** The signals and exits of a pod. A label moves to the right until it has room. */
function Moments({
  pod,
  scale,
  y,
}: {
  readonly pod: PodLife
  readonly scale: TimeScale
  readonly y: number
}): VNode {
  const moments = pod.containers.flatMap(({ name, signal, signalMs, killedMs, exitMs, exitCode }) => {
    const prefix = pod.containers.length > 1 ? `${name}: ` : ''
    return [
      { atMs: signalMs, text: `${prefix}${signal}`, tone: 'warn' },
      { atMs: killedMs, text: `${prefix}SIGKILL`, tone: 'bad' },
      { atMs: killedMs === undefined ? exitMs : undefined, text: `${prefix}exit ${exitCode}`, tone: 'plain' },
    ]
  })
  const failure = {
    atMs: pod.hookFailure === undefined ? undefined : pod.deletedMs,
    text: 'preStop failed',
    tone: 'bad',
  }
  let freeX = 0
  const placed = [failure, ...moments]
    .map(({ atMs = -Infinity, ...moment }) => ({ atMs, ...moment }))
    .filter(({ atMs }) => scale.shows(atMs))
    .sort((a, b) => a.atMs - b.atMs)
    .map(({ atMs, text, tone }) => {
      const x = Math.max(scale.x(atMs) + 4, freeX)
      freeX = x + text.length * characterWidth + 8
      return (
        <g class={`moment ${tone}`}>
          <path d={`M${scale.x(atMs)} ${y + 8}v-16L${x - 2} ${y - 11}`} />
          <text x={x} y={y - 15}>
            {text}
          </text>
        </g>
      )
    })
  return <>{placed}</>
}

function ClientRow({
  client,
  scale,
  y,
}: {
  readonly client: ClientLane
  readonly scale: TimeScale
  readonly y: number
}): VNode {
  const { name, failures, lostMs } = client
  return (
    <g data-client={name}>
      <text class="lane" x={-8} y={y}>
        {clipped(name, 20)}: {failures.length} failed
      </text>
      <path class="requests" d={`M0 ${y}H${scale.width}`} />
      {failures.map((failure) => (
        <Bar scale={scale} span={failure} y={y} height={14} class="failure" labels={[failure.error]} />
      ))}
      {lostMs.map((atMs) => (
        <Bar
          scale={scale}
          span={{ startMs: atMs, endMs: atMs }}
          y={y}
          height={14}
          class="lost"
          labels={['a lost write']}
        />
      ))}
      {lostMs[0] !== undefined && (
        <text class="lost-count" x={Math.max(0, scale.x(lostMs[0]))} y={y - 12}>
          {counted(lostMs.length, 'lost write')}
        </text>
      )}
    </g>
  )
}
