import { useLayoutEffect, useState } from "preact/hooks";
import { Icon } from "./icon.js";

/** The theme follows the system until the user chooses one. */
export function ThemeToggle() {
  const [theme, setTheme] = useState(() => localStorage.getItem("theme"));
  useLayoutEffect(() => {
    document.documentElement.style.colorScheme = theme ?? "";
  }, [theme]);
  const toggle = () => {
    const isDark = theme === null ? matchMedia("(prefers-color-scheme: dark)").matches : theme === "dark";
    const next = isDark ? "light" : "dark";
    localStorage.setItem("theme", next);
    setTheme(next);
  };
  return (
    <button type="button" aria-label="Switch theme" title="Switch theme" onClick={toggle}>
      <Icon name="theme" />
    </button>
  );
}
