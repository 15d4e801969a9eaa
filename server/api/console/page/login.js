// The login form, which appears while authentication is on.
import { html, useState } from "./ui.js";
import { useAction } from "./action.js";
import { useAnswer } from "./answer.js";
import { useApp } from "./app.js";
import { logIn } from "./api.js";

export function Login() {
  const { member } = useApp();
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [failure, setFailure] = useAnswer([name, password]);
  const [isRunning, start] = useAction(
    () => logIn(member?.number ?? 0, name, password).catch((err) => setFailure(err.message)), [name, password]);
  // Password managers expect the form to be submitted, which an Action prevents.
  return html`<form class="login" onSubmit=${(e) => { e.preventDefault(); start(); }}>
    <h1>Authentication is on</h1>
    <p>You can see and do everything that this user has permission for. The internal state of a member requires the role root.</p>
    <label>User <input name="name" autocomplete="username" required autofocus
      onInput=${(e) => setName(e.target.value)} /></label>
    <label>Password <input name="password" type="password" autocomplete="current-password" required
      onInput=${(e) => setPassword(e.target.value)} /></label>
    <button class="main" aria-disabled=${isRunning || null}>Log in to ${member?.name}</button>
    ${failure && html`<p class="failure" role="alert">${failure}</p>`}
  </form>`;
}
