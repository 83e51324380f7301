/** Paths inside a container, which images and manifests write in many ways: `/data/`, `data`. */

/** The shortest absolute form, in which paths can be compared and their depth counted. */
export function cleanPath(path: string): string {
  const names: string[] = []
  for (const name of path.split('/')) {
    if (name === '..') names.pop()
    else if (name !== '' && name !== '.') names.push(name)
  }
  return `/${names.join('/')}`
}
