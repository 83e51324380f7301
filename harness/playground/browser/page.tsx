/** The entry point of the playground's page. */
import { render } from 'preact'
import { Playground } from './playground.tsx'

// Pasting a link into an open tab changes only the fragment.
addEventListener('hashchange', () => location.reload())
render(<Playground />, document.body.appendChild(document.createElement('div')))
