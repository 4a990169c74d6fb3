package io.rheakv.spring;

import java.util.stream.Collectors;
import org.springframework.beans.BeanInstantiationException;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.validation.BindValidationException;
import org.springframework.boot.diagnostics.FailureAnalyzedException;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.validation.FieldError;
import org.springframework.validation.ObjectError;

/**
 * The imported keys cannot be used. Any of them may be a secret, so this has no value in its
 * message, and no cause: the messages of converters, constraints and constructors quote values.
 */
final class InvalidConfigurationException extends FailureAnalyzedException {
    private static final long serialVersionUID = 1L;

    InvalidConfigurationException(String message) {
        super(message, "Correct the configuration.");
    }

    InvalidConfigurationException(BindException failure) {
        this(describe(failure));
    }

    private static String describe(BindException failure) {
        Throwable root = NestedExceptionUtils.getMostSpecificCause(failure);
        if (root instanceof InvalidConfigurationException own) {
            return String.valueOf(own.getMessage());
        }
        if (root instanceof BindValidationException invalid) {
            return invalid.getValidationErrors().getAllErrors().stream()
                    .map(InvalidConfigurationException::describe)
                    .sorted()
                    .collect(Collectors.joining(", "));
        }
        if (root instanceof UnboundConfigurationPropertiesException unbound) {
            return unbound.getUnboundProperties().stream()
                    .map(property -> property.getName() + " is not a known property")
                    .collect(Collectors.joining(", "));
        }
        String subject =
                failure.getName() + " is not a valid " + failure.getTarget().getType();
        return failure.getCause() instanceof BeanInstantiationException
                ? subject + ": its constructor threw " + root.getClass().getName()
                : subject;
    }

    private static String describe(ObjectError error) {
        String field = error instanceof FieldError named ? "." + named.getField() : "";
        return error.getObjectName() + field + " violates the constraint " + error.getCode();
    }
}
