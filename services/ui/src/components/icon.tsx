/** Outlines on a grid of 16 by 16. */
const PATHS = {
  overview: "M1.5 8h3l2-5 3 10 2-5h3",
  projects: "M8 1.8 14 5v6l-6 3.2L2 11V5zM2 5l6 3.2L14 5M8 8.2v6",
  map: "M2 2h5v5H2zM9 2h5v5H9zM2 9h5v5H2zM9 9h5v5H9z",
  timeline: "M2.2 6.5A6 6 0 1 1 2.5 10.4M2 3v3.5h3.5M8 5v3.3l2 1.2",
  cluster: "M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.75h.01M4.5 11.25h.01",
  resources: "M5.5 4H14M5.5 8H14M5.5 12H14M2.3 4h.01M2.3 8h.01M2.3 12h.01",
  search: "M7 12A5 5 0 1 0 7 2a5 5 0 0 0 0 10zM10.7 10.7 14 14",
  copy: "M5.5 5.5H14V14H5.5zM10.5 3V2H2v8.5h1",
  check: "m3 8.5 3.2 3.2L13 4.5",
  close: "m3.5 3.5 9 9M12.5 3.5l-9 9",
  external: "M9.5 2.5h4v4M13.5 2.5 7.5 8.5M11.5 9.5v4h-9v-9h4",
  undo: "M5.5 2.5 2 6l3.5 3.5M2 6h8a3.75 3.75 0 0 1 0 7.5H7",
  theme: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12zM8 2v12M8 5.5h5.3M8 10.5h5.3M8 8h6",
  logout: "M6.5 2.5h-4v11h4M10.5 5l3 3-3 3M13.5 8h-7",
  create: "M8 3v10M3 8h10",
  update: "m2.5 13.5.7-3.2 7.8-7.8 2.5 2.5-7.8 7.8z",
  delete: "M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.6 9h6.8l.6-9",
} as const;

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg className="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}

export function Brand() {
  return (
    <span className="brand">
      <svg viewBox="1 1 30 29" aria-hidden="true">
        <path
          d="M2 17.5h28c-1.5 4-4 5.5-7 5.5H9c-3 0-5.5-1.5-7-5.5zM14.5 2v13H5zM17 4.5c4.5 2 7.5 5.5 8.5 10.5H17z"
          stroke="none"
        />
        <path d="m11.5 24-3 4.5M17 24l-3 4.5M22.5 24l-3 4.5" />
      </svg>
      Trireme
    </span>
  );
}
