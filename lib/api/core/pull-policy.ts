/** The pull policy of a container or image volume that names none. */

export function defaultPullPolicy(image = ''): 'Always' | 'IfNotPresent' {
  // A text of 64 hexadecimal digits is an image ID, and not a reference.
  const isReference = /^\w[\w.:/@[\]-]{0,254}$/.test(image) && !/^[\da-f]{64}$/.test(image)
  return isReference && imageTag(image) === 'latest' ? 'Always' : 'IfNotPresent'
}

/** The tag of an image reference. It defaults to `latest`, or is empty if there is only a digest. */
function imageTag(image: string): string {
  const at = image.indexOf('@')
  const name = at < 0 ? image : image.slice(0, at)
  const colon = name.lastIndexOf(':')
  if (colon > name.lastIndexOf('/')) return name.slice(colon + 1)
  return at < 0 ? 'latest' : ''
}
