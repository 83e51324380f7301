/** One step of a guide: a floating card, and an outline around the panel that it explains. */
import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect } from 'preact/hooks'

export function GuideCard(props: {
  readonly label: string
  readonly index: number
  readonly count: number
  /** The id of the element that the step is about. */
  readonly about: string
  readonly title: string
  readonly buttons: ComponentChildren
  readonly children: ComponentChildren
}): VNode {
  const { index, count, about } = props
  useLayoutEffect(() => {
    const element = document.getElementById(about)
    element?.toggleAttribute('data-toured', true)
    element?.scrollIntoView({ block: 'nearest' })
    return () => element?.removeAttribute('data-toured')
  }, [about, index])
  return (
    <aside class="tour card" aria-label={props.label} aria-live="polite">
      <progress aria-label="Progress" max={count} value={index + 1} />
      <h2>{props.title}</h2>
      {props.children}
      <footer>
        <span class="hint">
          {index + 1} of {count}
        </span>
        {props.buttons}
      </footer>
    </aside>
  )
}
